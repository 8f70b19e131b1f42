package raftbench

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
)

// startProfile starts the profile of this process that --profile asks for, if any. The function that it
// returns completes the profile. A profile that cannot be written does not change the exit code.
func (f *runFlags) startProfile(cmd *cobra.Command) (stop func(), err error) {
	if err := f.profile.Validate(cmd.Flags()); err != nil {
		return nil, err
	}
	if f.out != "" && f.profile.Dir != "" && isWithin(f.profile.Dir, f.out) {
		return nil, cli.Usagef("--profile-dir %s must be outside --out %s, which has to be empty when the run starts",
			f.profile.Dir, f.out)
	}
	ownProfile, err := f.profile.Start()
	if ownProfile == nil {
		return func() {}, err
	}
	return func() {
		message := "profile of this process: " + ownProfile.ViewCommand()
		if err := ownProfile.Stop(); err != nil {
			message = fmt.Sprintf("failed to write the profile of this process: %v", err)
		}
		_, _ = io.WriteString(cmd.ErrOrStderr(), message+"\n")
	}, nil
}

// isWithin reports whether path is dir or lies below it. It does not follow symbolic links.
func isWithin(path, dir string) bool {
	absPath, _ := filepath.Abs(path) // if this fails, so does Rel
	absDir, _ := filepath.Abs(dir)
	relative, err := filepath.Rel(absDir, absPath)
	return err == nil && filepath.IsLocal(relative)
}
