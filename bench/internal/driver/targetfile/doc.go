// Package targetfile makes a target.System out of a YAML file, so that raftbench can start, measure
// and break a store without any code.
//
// The client side of a file is a service.Description. This package adds the keys start, which says
// how to start the nodes, and settings, which lists what experiments can vary. The directory targets
// has the built-in files, and docs/stores.md describes the format for users.
//
// A file contains shell commands. [Load] only reads and validates it; nothing but the Start function
// of its system runs them.
package targetfile
