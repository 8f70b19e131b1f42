package kube

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
)

// portForward is a running kubectl port-forward to one pod. Both of its ends are on loopback.
type portForward struct {
	localAddrs map[int]string // by the port in the pod
	cmd        *exec.Cmd
}

// portForwards has one element for each pod.
type portForwards []*portForward

// forwardPorts forwards the ports to each of the pods. The context bounds only the startup.
func forwardPorts(ctx context.Context, pods []pod, ports ...int) (portForwards, error) {
	forwards := make(portForwards, len(pods))
	errs := make([]error, len(pods))
	var wg sync.WaitGroup
	for i := range pods {
		wg.Go(func() { forwards[i], errs[i] = startPortForward(ctx, pods[i].Metadata.Name, ports) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		forwards.close()
		return nil, err
	}
	return forwards, nil
}

func (forwards portForwards) close() {
	for _, f := range forwards {
		if f != nil {
			_ = f.cmd.Process.Kill() // it may have exited together with its pod
			_ = f.cmd.Wait()
		}
	}
}

// forwardingLine matches what kubectl prints for each port once it is listening.
var forwardingLine = regexp.MustCompile(`^Forwarding from (127\.0\.0\.1:\d+) -> (\d+)$`)

func startPortForward(ctx context.Context, podName string, ports []int) (*portForward, error) {
	args := []string{"port-forward", "--address=127.0.0.1", podName}
	for _, port := range ports {
		args = append(args, fmt.Sprintf(":%d", port))
	}
	cmd, stderr := kubectlCommand(context.WithoutCancel(ctx), args...)
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()

	f := &portForward{localAddrs: map[int]string{}, cmd: cmd}
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		match := forwardingLine.FindStringSubmatch(lines.Text())
		if match == nil {
			continue
		}
		port, _ := strconv.Atoi(match[2])
		f.localAddrs[port] = match[1]
		if len(f.localAddrs) == len(ports) {
			// kubectl logs every connection, and would block if the pipe were not drained.
			go func() { _, _ = io.Copy(io.Discard, stdout) }()
			return f, nil
		}
	}
	return nil, fmt.Errorf("kubectl port-forward: %w: %s", cmd.Wait(), stderr.LastLine())
}
