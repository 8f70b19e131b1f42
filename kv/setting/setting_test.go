package setting

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestSizeRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Size(rapid.Int64Range(0, 1<<50).Draw(t, "size"))
		if parsed, err := ParseSize(s.String()); err != nil || parsed != s {
			t.Fatalf("ParseSize(%q) = %d, %v; want %d", s.String(), parsed, err, s)
		}
		r := Rate(s)
		if parsed, err := ParseRate(r.String()); err != nil || parsed != r {
			t.Fatalf("ParseRate(%q) = %d, %v; want %d", r.String(), parsed, err, r)
		}
	})
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]Size{
		"0":      0,
		"512":    512,
		"512B":   512,
		"64KiB":  64 << 10,
		"1.5MiB": 3 << 19,
		"200MB":  200e6,
		"1 GiB":  1 << 30,
		"5kB":    5000,
	} {
		got, err := ParseSize(text)
		require.NoError(t, err, "ParseSize(%q) = %d", text, got)
		require.Equal(t, want, got, "ParseSize(%q) = %d", text, got)
	}
	for _, text := range []string{"", "10XB", "-1", "-1KiB", "9EiB", "9999999999GiB", "NaN", "1e30", "MiB", "+Inf"} {
		got, err := ParseSize(text)
		assert.Error(t, err, "ParseSize(%q) = %d, want an error", text, got)
	}
}

// testConfig has a setting of each supported type.
type testConfig struct {
	Count int           `setting:"count" default:"4" min:"1" max:"64"`
	ID    uint64        `setting:"id"`
	Addr  string        `setting:"addr" role:"identity"`
	Note  string        `setting:"note"`
	Dir   string        `setting:"data-dir"`
	Bin   string        `setting:"server-bin" usage:"a program"`
	Lanes string        `setting:"lanes" values:"shared,split" default:"split"`
	Size  Size          `setting:"size" default:"64KiB" min:"0|4KiB"`
	Rate  Rate          `setting:"rate"`
	Drop  Probability   `setting:"drop" needs:"rate"`
	Pause time.Duration `setting:"pause" needs:"lanes=shared,split"`
	Fast  bool          `setting:"fast"`
	Ratio float64       `setting:"ratio"`
	Heap  int64         `setting:"heap"`
	Level uint8         `setting:"level" max:"7"`
	Mode  mode          `setting:"mode" values:"a,b" default:"a"`
}

type mode string

func (testConfig) Help() string {
	return "count  how many\n       there are [runtime.GOMAXPROCS (all)]\nsize   bytes\n"
}

func TestSettings(t *testing.T) {
	var cfg testConfig
	SetDefaults(&cfg)
	require.Equal(t, testConfig{Count: 4, Lanes: "split", Size: 64 << 10, Mode: "a"}, cfg)
	types := map[string]string{}
	for _, s := range List(&cfg) {
		types[s.Name] = s.Type()
	}
	assert.Equal(t, map[string]string{
		"count":      "N",
		"id":         "N",
		"addr":       "HOST:PORT",
		"note":       "TEXT",
		"data-dir":   "DIR",
		"server-bin": "FILE",
		"lanes":      "shared|split",
		"size":       "SIZE",
		"rate":       "SIZE/s",
		"drop":       "P",
		"pause":      "DUR",
		"fast":       "bool",
		"ratio":      "N",
		"heap":       "N",
		"level":      "N",
		"mode":       "a|b",
	}, types)
	count, _ := Lookup(&cfg, "count")
	assert.Equal(t, "how many there are", count.Usage)
	assert.Equal(t, "runtime.GOMAXPROCS (all)", count.Source)
	for name, want := range map[string]string{"drop": "rate", "pause": ""} {
		s, _ := Lookup(&cfg, name)
		assert.Equal(t, want, s.UnmetRequirement(func(name string) (Setting, bool) { return Lookup(&cfg, name) }))
	}
	for _, test := range []struct{ name, value, want string }{
		{"count", "x", `count="x" is not an integer`},
		{"count", "50ms", `count="50ms" must be an integer without a unit: how many there are`},
		{"count", "0", "count=0 must be at least 1"},
		{"count", "65", "count=65 exceeds the maximum 64"},
		{"count", "-1", "count=-1 must not be negative"},
		{"size", "1KiB", "size=1KiB must be at least 4KiB"},
		{"size", "0", ""},
		{"lanes", "many", `lanes="many" is not one of shared, split`},
		{"ratio", "NaN", `ratio="NaN" is not a number`},
		{"fast", "no", `fast="no" is not true or false`},
		{"heap", "9223372036854775807", ""},
		{"level", "256", `level="256" is not an integer from 0 to 255`},
		{"level", "8", "level=8 exceeds the maximum 7"},
		{"mode", "c", `mode="c" is not one of a, b`},
	} {
		c := cfg
		s, _ := Lookup(&c, test.name)
		err := s.Set(test.value)
		if err == nil {
			err = Validate(&c)
		}
		if test.want == "" {
			assert.NoError(t, err)
		} else {
			assert.EqualError(t, err, test.want)
		}
	}
}

// ValidateFields rejects an unsupported field before anything tries to read it.
func TestValidateFields(t *testing.T) {
	var cfg testConfig
	assert.EqualError(t, ValidateFields(&cfg), "count=0 must be at least 1")
	SetDefaults(&cfg)
	assert.NoError(t, ValidateFields(&cfg))
	assert.EqualError(t, ValidateFields(&struct {
		Names []string `setting:"names"`
	}{}), "names has type []string: use a number, string, bool, time.Duration or encoding.TextUnmarshaler")
	assert.ErrorContains(t, ValidateFields(&struct {
		names string `setting:"names"`
	}{}), "names is an unexported field")
}

func TestValidateAddress(t *testing.T) {
	for _, test := range []struct{ addr, want, loopback string }{
		{"127.0.0.1:1", "", ""},
		{"localhost:0", "a=\"localhost:0\" has a port outside 1 to 65535", ""},
		{"db:1", "", "a=\"db:1\" must be a loopback address, such as 127.0.0.1:0"},
		{"db", "a=\"db\" is not host:port", "a=\"db\" is not host:port"},
	} {
		for want, err := range map[*string]error{
			&test.want: ValidateAddress("a", test.addr, 1), &test.loopback: ValidateLoopback("a", test.addr),
		} {
			if *want == "" {
				assert.NoError(t, err)
			} else {
				assert.EqualError(t, err, *want)
			}
		}
	}
}

func TestRatesInBytesAndBits(t *testing.T) {
	for text, want := range map[string]string{
		"10Gbit/s": "1250MB/s", "10Gbps": "1250MB/s", "10 Gbit": "1250MB/s", "400Gbps": "50GB/s", "2.5Gbps": "312500KB/s",
		"64kbit/s": "8KB/s", "800bps": "100/s", "0Gbps": "0", "10GB/s": "10GB/s", "16MB": "16MB/s", "1GiB/s": "1GiB/s",
	} {
		got, err := ParseRate(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, got.String(), text)
	}
	for _, text := range []string{"10Gb/s", "10GBps", "10Gbps/s", "10GBbps", "Gbps", "-1Gbps", "7bps", "0.5/s"} {
		_, err := ParseRate(text)
		assert.Error(t, err, text)
	}
}
