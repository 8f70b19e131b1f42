package setting

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestValidateTags(t *testing.T) {
	validate := func(tag reflect.StructTag) error {
		config := reflect.StructOf([]reflect.StructField{{Name: "Size", Type: reflect.TypeFor[int](), Tag: tag}})
		return ValidateTags(reflect.New(config).Interface())
	}
	assert.NoError(t, validate(""))
	assert.NoError(t, validate(`json:"-" setting:"size" role:"tuning" limit:"full" usage:"as in a:\"b\""`))
	for tag, want := range map[reflect.StructTag]string{
		`settings:"size"`:               `field Size: the tag settings:"size" is unknown; use one of [setting `,
		`role:tuning`:                   `the tag role:tuning is not of the form key:"value"`,
		`guarantee:"true"`:              `use role:"guarantee"`,
		`role:"tune"`:                   `role:"tune" is unknown; use one of [tuning `,
		`scope:"leaders"`:               `scope:"leaders" is unknown; use one of [node `,
		`scope:"uniform"`:               "require each other",
		`because:"it must"`:             "require each other",
		`limit:"full" evidence:"reads"`: "must include full",
	} {
		assert.ErrorContains(t, validate(tag), want)
	}
}
