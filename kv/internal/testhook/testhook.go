// Package testhook gives tests in other packages access to options that are not part of the public
// API.
package testhook

import "raftlab/kv/internal/storage"

// SetNodeFS makes a node keep its data directory on fs instead of the operating system's file
// system. options must be a *node.Options. Package node sets this variable when it is initialized.
var SetNodeFS func(options any, fs storage.FS)
