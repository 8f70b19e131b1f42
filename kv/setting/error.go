package setting

import "fmt"

// Error reports an invalid setting. Commands treat it as a usage error.
type Error struct {
	// Field is the name of the setting.
	Field string
	// Value is the offending value. It is empty if the value is missing, irrelevant or secret.
	Value string
	// Problem completes a sentence that begins with the setting, as "must be at least 1" does.
	Problem string
}

// Errorf returns an [*Error] for the named setting. It formats value with [fmt.Sprint] and the
// problem with [fmt.Sprintf]. Pass "" as the value to leave it out of the message.
func Errorf(name string, value any, format string, args ...any) error {
	return &Error{Field: name, Value: fmt.Sprint(value), Problem: fmt.Sprintf(format, args...)}
}

// Error returns a message such as "election-ticks=1 must be at least 2".
func (e *Error) Error() string {
	if e.Value == "" {
		return e.Field + " " + e.Problem
	}
	return e.Field + "=" + e.Value + " " + e.Problem
}
