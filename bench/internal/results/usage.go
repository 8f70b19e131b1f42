package results

import "fmt"

// UsageError is a mistake on the command line or in an experiment file, as opposed to a failure at
// run time.
type UsageError struct {
	// Where is the file that contains the mistake. It may be empty.
	Where string
	// Err describes the mistake.
	Err error
}

// Error implements the error interface.
func (e *UsageError) Error() string {
	if e.Where == "" {
		return e.Err.Error()
	}
	return e.Where + ": " + e.Err.Error()
}

// Unwrap returns the underlying error, without the location.
func (e *UsageError) Unwrap() error { return e.Err }

// Usagef formats a *UsageError that has no location.
func Usagef(format string, args ...any) error {
	return &UsageError{Err: fmt.Errorf(format, args...)}
}
