// Package setting derives a program's settings from struct tags, so that one declaration serves
// command-line flags, experiment files, validation and reports.
//
//	type Config struct {
//		Tick time.Duration `setting:"tick" default:"100ms" min:"1ms" usage:"length of a Raft tick"`
//		Sync string        `setting:"sync" default:"batched" values:"batched,never"`
//	}
//
//	var cfg Config
//	setting.SetDefaults(&cfg)
//	for _, s := range setting.List(&cfg) {
//		flags.Var(s, s.Name, s.Usage) // flags is a *pflag.FlagSet
//	}
//	...
//	err := setting.Validate(&cfg)
//
// Every function that takes a config requires a non-nil pointer to a struct and panics otherwise.
// The functions may be called concurrently, but they do not synchronize access to the struct.
//
// # Tags
//
// A field is a setting if it has a setting tag. All other tags are optional.
//
//	setting  the name of the setting
//	aliases  other names that Lookup accepts, separated by commas
//	usage    help text
//	default  the value that SetDefaults assigns, in the syntax of Setting.Set
//	values   the allowed values, separated by commas
//	synonyms what other software calls the setting, separated by commas; errors suggest it for these names
//	min      the minimum value; with the prefix "0|", zero is allowed too
//	max      the maximum value
//	nonzero  a value that restricts less than zero, if zero is itself a limit; see Setting.Relaxed
//	needs    what the setting requires to have an effect; see Setting.UnmetRequirement
//	when     a condition for an effect that needs cannot express; see Setting.When
//	limit    the counters of how often this limit was reached, separated by commas; see Setting.Limit
//	evidence the counters that show an effect, or "always"; by default, those of limit
//	saves    "cpu" if another value can help only by saving CPU time
//	source   the option of Raft, gRPC or the Go runtime that the setting controls
//	auto     if not empty, zero means that the value is derived automatically
//	group    for a setting of a node, its section in the help of raftkv serve
//	role     what the setting changes, such as "tuning" or "guarantee"; see Role
//	scope    where in a cluster it applies, such as "node" or "leader"; see Scope
//	because  with scope:"uniform", why all nodes must have the same value
//
// [ValidateTags] finds misspelled tags. A default, min or max tag that cannot be parsed is a programming
// error and causes a panic.
//
// # Field types
//
// A field must be exported. Its type may be any integer, floating-point, string or Boolean type,
// [time.Duration], [Size], [Rate] or [Probability]. Negative numbers are never valid. An integer or a
// floating-point number may have a decimal suffix, as in 10k or 1.5M. A Probability, and a floating-point
// number whose max is 1, is a fraction, which may be written as a percentage.
//
// A field may also have a type that implements [encoding.TextUnmarshaler]. The text of its errors
// must complete a sentence that begins with name=value, as "is not a size" does. Such a type should
// implement [fmt.Stringer], and it may have a method Type() string that names its syntax in help
// output.
//
// # Help text
//
// Long help texts are hard to read in tags. Instead of usage and source tags, a struct may have a
// method Help() string, with a value receiver, that returns a list such as this:
//
//	tick     length of a Raft tick; keep tick times election-ticks
//	         above ten round trips [raft.RawNode.Tick]
//	sync     fsync policy of the WAL
//
// Each entry starts with the name of a setting, continues on indented lines, and may end with the
// source in brackets. The list must not contain empty lines.
//
// # Values from a table
//
// If the values of a setting are declared elsewhere, a struct may have a method
// Choices() map[string][]Choice, with a value receiver, that returns them by the name of the setting.
// Each [Choice] takes the place of a part of the values tag, of the help text and of needs tags.
package setting
