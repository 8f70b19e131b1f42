package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagValues returns the values that the help lists for a flag, as in none|greedy, or nil if it lists none.
// A placeholder with capitals, such as NAME|FILE, only stands for values.
func flagValues(flag *pflag.Flag) []string {
	placeholder, _ := pflag.UnquoteUsage(flag)
	if !strings.Contains(placeholder, "|") || placeholder != strings.ToLower(placeholder) {
		return nil
	}
	return strings.Split(placeholder, "|")
}

// completeValues lets a shell complete the [flagValues] of a flag of cmd, also at the end of a list.
func completeValues(cmd *cobra.Command, flag *pflag.Flag) {
	values := flagValues(flag)
	if values == nil {
		return
	}
	complete := func(_ *cobra.Command, _ []string, typed string) (words []string, _ cobra.ShellCompDirective) {
		for _, value := range values {
			words = append(words, typed[:strings.LastIndex(typed, ",")+1]+value)
		}
		return words, cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(flag.Name, complete) // it fails only if the flag has its own
}
