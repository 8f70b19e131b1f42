package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"

	"raftlab/internal/subprocess"
)

// kubectlCommand returns a kubectl command and the tail of its standard error. The command is killed
// when ctx is done or this process exits.
func kubectlCommand(ctx context.Context, args ...string) (*exec.Cmd, *subprocess.Tail) {
	stderr := &subprocess.Tail{}
	cmd := exec.CommandContext(ctx, "kubectl", args...) //nolint:gosec // no shell interprets the arguments
	cmd.SysProcAttr = subprocess.Attributes()
	cmd.Stderr = stderr
	return cmd, stderr
}

// kubectl runs kubectl and returns its standard output. On failure, the error has kubectl's message.
func kubectl(ctx context.Context, stdin io.Reader, args ...string) ([]byte, error) {
	cmd, stderr := kubectlCommand(ctx, args...)
	cmd.Stdin = stdin
	out, err := cmd.Output()
	if err == nil {
		return out, nil
	}
	if message := stderr.LastLine(); message != "" {
		err = errors.New(message)
	}
	return out, fmt.Errorf("kubectl %s: %w", args[0], err)
}

// kubectlGet runs kubectl get and decodes its JSON output into result.
func kubectlGet(ctx context.Context, result any, args ...string) error {
	out, err := kubectl(ctx, nil, slices.Concat([]string{"get"}, args, []string{"--output=json"})...)
	if err != nil {
		return err
	}
	return json.Unmarshal(out, result)
}
