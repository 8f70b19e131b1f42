//go:build !slowdown

package node

import "google.golang.org/grpc"

// slowdownOptions returns nothing in a regular build; see slowdown_on.go.
func slowdownOptions() []grpc.ServerOption { return nil }
