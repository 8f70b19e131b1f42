package cpuprofile

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/process"
)

func TestStandardLibraryIsNotUserCode(t *testing.T) {
	packages, err := exec.CommandContext(t.Context(), "go", "list", "-find", "std").Output()
	require.NoError(t, err)
	for path := range strings.FieldsSeq(string(packages)) {
		assert.False(t, isUserCode(path+".F"), "standardRoots lacks %s", path)
	}
}

func TestDependenciesAreNotUserCode(t *testing.T) {
	requirement := regexp.MustCompile(`(?m)^\t(\S+) v`)
	for _, file := range []string{"../../../../go.mod", "../../../stores/servers/go.mod"} {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		modules := requirement.FindAllStringSubmatch(string(content), -1)
		require.NotEmpty(t, modules)
		for _, module := range modules {
			if module[1] != process.Module {
				assert.False(t, isUserCode(module[1]+"/p.F"), "dependencyRoots or dependencyOwners lacks %s", module[1])
			}
		}
	}
}
