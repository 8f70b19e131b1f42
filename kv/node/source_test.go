package node

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3"

	"raftlab/kv/setting"
)

// A setting with a field of raft.Config in its source tag changes this field to its value
// and no other. Each field changed by a setting is named in a tag.
func TestHelpNamesRaftConfigFields(t *testing.T) {
	base := DefaultConfig().Effective()
	before := reflect.ValueOf(base.Raft())
	for tagged, field := range reflect.ValueOf(&base).Elem().Fields() {
		k, ok := setting.Lookup(&base, tagged.Tag.Get("setting"))
		if !ok || k.IsIdentity || !field.CanInt() {
			continue
		}
		old := field.Int()
		field.SetInt(old + 3)
		after := reflect.ValueOf(base.Raft())
		field.SetInt(old)
		var moved []string
		for i := range after.NumField() {
			if !reflect.DeepEqual(before.Field(i).Interface(), after.Field(i).Interface()) {
				moved = append(moved, "raft.Config."+reflect.TypeFor[raft.Config]().Field(i).Name)
			}
		}
		var named []string
		if strings.HasPrefix(k.Source, "raft.Config.") {
			named = []string{k.Source}
		}
		assert.True(t, reflect.DeepEqual(moved, named), "%s is said to become %q, and moves %q", k.Name, named, moved)
	}
}
