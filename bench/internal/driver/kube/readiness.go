package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/internal/timer"
)

// pod is the subset of a Kubernetes Pod that this package reads.
type pod struct {
	Metadata struct{ Name, DeletionTimestamp string }
	Spec     struct{ NodeName, RestartPolicy string }
	Status   struct {
		PodIP             string
		Conditions        []podCondition
		ContainerStatuses []struct{ State, LastState containerState }
	}
}

type podCondition struct{ Type, Status, Message string }

type containerState struct {
	Waiting, Terminated *struct{ Reason, Message string }
}

func (p *pod) isReady() bool {
	isReady := func(c podCondition) bool { return c.Type == "Ready" && c.Status == "True" }
	return p.Metadata.DeletionTimestamp == "" && slices.ContainsFunc(p.Status.Conditions, isReady)
}

// notReadyReason returns why the pod is not ready, and whether waiting for it is pointless.
func (p *pod) notReadyReason() (reason string, permanent bool) {
	for _, c := range p.Status.Conditions {
		if c.Status != "True" && c.Message != "" {
			reason = c.Message
		}
	}
	// A server must not exit. The load generator, which belongs to a Job, may be restarted.
	isServer := p.Spec.RestartPolicy == "Always"
	for _, container := range p.Status.ContainerStatuses {
		for _, state := range []containerState{container.State, container.LastState} {
			if state.Terminated != nil && isServer {
				return "container exited: " + strings.TrimSpace(state.Terminated.Message), true
			}
		}
		if waiting := container.State.Waiting; waiting != nil && waiting.Message != "" {
			return waiting.Reason + ": " + waiting.Message, waiting.Reason != "CrashLoopBackOff"
		}
	}
	return reason, false
}

// waitReady waits until n pods that match the label selector are ready, and returns them sorted by
// name. It fails early if they cannot become ready.
func (p *Pods) waitReady(ctx context.Context, selector string, n int) ([]pod, error) {
	for {
		var list struct{ Items []pod }
		if err := kubectlGet(ctx, &list, "pods", "--selector="+selector); err != nil {
			return nil, err
		}

		var ready []pod
		problem := "no pods were created"
		for i := range list.Items {
			item := &list.Items[i]
			if item.isReady() {
				ready = append(ready, *item)
				continue
			}
			reason, permanent := item.notReadyReason()
			problem = fmt.Sprintf("pod %s: %s", item.Metadata.Name, reason)
			if permanent {
				return nil, errors.New(problem)
			}
		}
		if len(ready) == n {
			return ready, nil
		}

		if len(list.Items) < n {
			if err := p.creationError(ctx); err != nil {
				return nil, err
			}
		}
		if p.ctx.Err() != nil {
			return nil, context.Cause(p.ctx)
		}
		if err := timer.Sleep(ctx, 300*time.Millisecond); err != nil {
			return nil, fmt.Errorf("waiting for %d pods to become ready: %s: %w", n, problem, err)
		}
	}
}

// creationError returns the reason why Kubernetes failed to create a pod of this run, such as an
// exceeded quota, or nil if it has reported none.
func (p *Pods) creationError(ctx context.Context) error {
	var events struct {
		Items []struct {
			InvolvedObject struct{ Name string }
			Message        string
		}
	}
	if kubectlGet(ctx, &events, "events", "--field-selector=reason=FailedCreate") != nil {
		return nil //nolint:nilerr // a user who may not read events waits for the timeout instead
	}
	for _, event := range events.Items {
		if strings.HasPrefix(event.InvolvedObject.Name, p.generator.JobName) {
			return errors.New(event.Message)
		}
	}
	return nil
}
