package load

import (
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Permanent marks an error that no retry can fix. The message doesn't change, and Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

// IsPermanent reports whether err, or an error that it wraps, was marked by [Permanent] or has a gRPC code that
// blames the request: InvalidArgument, Unauthenticated, PermissionDenied or Unimplemented. So is grpc-go's
// error for a message above a size limit.
func IsPermanent(err error) bool {
	if _, marked := errors.AsType[permanentError](err); marked {
		return true
	}
	switch status.Code(err) {
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented:
		return true
	case codes.ResourceExhausted: // which also stands for a server that is busy
		return strings.Contains(err.Error(), "larger than max")
	default:
		return false
	}
}
