//go:build tools

// Package tools pins Volcano's scheduler in go.mod, for the end-to-end tests.
package tools

import _ "volcano.sh/volcano/cmd/scheduler"
