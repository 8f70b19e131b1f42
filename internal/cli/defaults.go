package cli

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A flag's description may contain these notes.
var (
	defaultNote = regexp.MustCompile(` \(default: [^)]+\)`) // a default that takes words to describe
	zeroNote    = regexp.MustCompile(` \(0: ([^)]+)\)`)     // the special meaning of zero
)

// splitDefault divides the description of a flag into its text and a note that gives the default. Only
// a switch that is off has no such note.
func splitDefault(flag *pflag.Flag, description string) (text, note string) {
	if note = defaultNote.FindString(description); note != "" {
		return strings.Replace(description, note, "", 1), note
	}
	value := flag.DefValue
	if _, isList := flag.Value.(pflag.SliceValue); isList {
		value = strings.TrimSuffix(strings.TrimPrefix(value, "["), "]")
	}
	switch zero := zeroNote.FindStringSubmatch(description); {
	case flag.Annotations[cobra.BashCompOneRequiredFlag] != nil:
		return description, " (required)"
	case flag.NoOptDefVal != "" && value != flag.NoOptDefVal:
		return description, ""
	case zero != nil && (value == "0" || value == "0s"):
		return strings.Replace(description, zero[0], "", 1), " (default: " + value + ", which means " + zero[1] + ")"
	}
	return description, " (default: " + cmp.Or(value, "none") + ")"
}
