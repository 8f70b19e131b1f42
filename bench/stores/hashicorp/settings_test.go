package hashicorp

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/setting"
)

func TestDefaultsAreThoseOfTheLibrary(t *testing.T) {
	library := reflect.ValueOf(*raft.DefaultConfig())
	for _, s := range setting.List(System().Settings) {
		if field, ok := strings.CutPrefix(s.Source, "raft.Config."); ok && !s.AllowsAuto {
			want, _ := setting.Lookup(new(Settings), s.Name)
			require.NoError(t, want.Set(fmt.Sprint(library.FieldByName(field))))
			assert.Equal(t, want.String(), s.String(), s.Name)
		}
	}
}
