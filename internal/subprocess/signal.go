package subprocess

import (
	"errors"
	"syscall"
)

// SignalGroups sends a signal to the process groups that the given processes lead (see
// [Attributes]). It is not an error if some of them have exited.
func SignalGroups(sig syscall.Signal, pids ...int) error {
	var errs []error
	for _, pid := range pids {
		if err := syscall.Kill(-pid, sig); !errors.Is(err, syscall.ESRCH) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
