package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"raftlab/internal/timer"
)

// kubectlCommand returns a command of the user's kubectl. It ends with ctx and with this process.
func kubectlCommand(ctx context.Context, args ...string) (*exec.Cmd, *tail) {
	cmd, stderr := exec.CommandContext(ctx, "kubectl", args...), &tail{} //nolint:gosec // arguments, not a shell
	cmd.SysProcAttr, cmd.Stderr = ChildAttributes(), stderr
	return cmd, stderr
}

// kubectl returns the output of a kubectl command.
func kubectl(ctx context.Context, input io.Reader, args ...string) ([]byte, error) {
	cmd, stderr := kubectlCommand(ctx, args...)
	cmd.Stdin = input
	out, err := cmd.Output()
	if said := stderr.last(); err != nil && said != "" {
		err = errors.New(said)
	}
	if err != nil {
		return out, fmt.Errorf("kubectl %s: %w", args[0], err)
	}
	return out, nil
}

// kubectlGet reads objects into found.
func kubectlGet(ctx context.Context, found any, what ...string) error {
	out, err := kubectl(ctx, nil, append(append([]string{"get"}, what...), "--output=json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal(out, found)
}

// pod is what the API server tells of a Pod, as far as it matters.
type pod struct {
	Metadata struct{ Name, DeletionTimestamp string }
	Spec     struct{ NodeName, RestartPolicy string }
	Status   struct {
		PodIP             string
		Conditions        []condition
		ContainerStatuses []struct{ State, LastState containerState }
	}
}

type condition struct{ Type, Status, Message string }

type containerState struct {
	Waiting, Terminated *struct{ Reason, Message string }
}

func (p *pod) ready() bool {
	return p.Metadata.DeletionTimestamp == "" &&
		slices.ContainsFunc(p.Status.Conditions, func(c condition) bool { return c.Type == "Ready" && c.Status == "True" })
}

// problem returns the reason for a pod not being ready, and whether it is final.
func (p *pod) problem() (problem string, final bool) {
	for _, c := range p.Status.Conditions {
		if c.Status != "True" && c.Message != "" {
			problem = c.Message
		}
	}
	for _, c := range p.Status.ContainerStatuses {
		for _, ended := range []containerState{c.State, c.LastState} {
			if t := ended.Terminated; t != nil && p.Spec.RestartPolicy == "Always" { // a server; the generator starts again
				return "it ended: " + strings.TrimSpace(t.Message), true
			}
		}
		if w := c.State.Waiting; w != nil && w.Message != "" {
			return w.Reason + ": " + w.Message, w.Reason != "CrashLoopBackOff"
		}
	}
	return problem, false
}

// await waits until n of the selected pods are ready, and returns them by name.
func (p *Pods) await(ctx context.Context, selector string, n int) ([]pod, error) {
	for {
		var found struct{ Items []pod }
		if err := kubectlGet(ctx, &found, "pods", "--selector="+selector); err != nil {
			return nil, err
		}
		var ready []pod
		problem := "there are none"
		for i := range found.Items {
			one := &found.Items[i]
			if one.ready() {
				ready = append(ready, *one)
				continue
			}
			why, final := one.problem()
			if problem = fmt.Sprintf("pod %s: %s", one.Metadata.Name, why); final {
				return nil, errors.New(problem)
			}
		}
		if len(ready) == n {
			return ready, nil
		}
		if len(found.Items) < n {
			if err := p.refusal(ctx); err != nil {
				return nil, err
			}
		}
		if p.life.Err() != nil {
			return nil, context.Cause(p.life)
		}
		if err := timer.Sleep(ctx, 300*time.Millisecond); err != nil {
			return nil, fmt.Errorf("%d pods are not ready: %s: %w", n, problem, err)
		}
	}
}

// refusal returns the cluster's reason for making no pods of this run, such as a quota.
func (p *Pods) refusal(ctx context.Context) error {
	var events struct {
		Items []struct {
			InvolvedObject struct{ Name string }
			Message        string
		}
	}
	if kubectlGet(ctx, &events, "events", "--field-selector=reason=FailedCreate") != nil {
		return nil //nolint:nilerr // who may not read events waits until ctx ends
	}
	for _, e := range events.Items {
		if strings.HasPrefix(e.InvolvedObject.Name, p.spec.Run) {
			return errors.New(e.Message)
		}
	}
	return nil
}

// forward is a kubectl that forwards ports, on loopback here and in the pod.
type forward struct {
	local map[int]string // addresses here by port there
	cmd   *exec.Cmd
}

type forwards []*forward

// forwardAll forwards ports to each pod.
func forwardAll(ctx context.Context, pods []pod, ports ...int) (forwards, error) {
	all, errs := make(forwards, len(pods)), make([]error, len(pods))
	var wg sync.WaitGroup
	for i := range pods {
		wg.Go(func() { all[i], errs[i] = startForward(ctx, pods[i].Metadata.Name, ports) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		all.close()
		return nil, err
	}
	return all, nil
}

func (f forwards) close() {
	for _, one := range f {
		if one != nil {
			_ = one.cmd.Process.Kill() // it may have ended with its pod
			_ = one.cmd.Wait()
		}
	}
}

var forwarding = regexp.MustCompile(`^Forwarding from (127\.0\.0\.1:\d+) -> (\d+)$`)

func startForward(ctx context.Context, pod string, ports []int) (*forward, error) {
	args := []string{"port-forward", "--address=127.0.0.1", pod}
	for _, port := range ports {
		args = append(args, fmt.Sprintf(":%d", port))
	}
	cmd, stderr := kubectlCommand(context.WithoutCancel(ctx), args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	f := &forward{local: map[int]string{}, cmd: cmd}
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		m := forwarding.FindStringSubmatch(lines.Text())
		if m == nil {
			continue
		}
		port, _ := strconv.Atoi(m[2])
		if f.local[port] = m[1]; len(f.local) == len(ports) {
			go func() { _, _ = io.Copy(io.Discard, out) }() // it tells of each connection
			return f, nil
		}
	}
	return nil, fmt.Errorf("kubectl port-forward: %w: %s", cmd.Wait(), stderr.last())
}
