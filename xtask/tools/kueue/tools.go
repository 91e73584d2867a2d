//go:build tools

// Package tools pins Kueue's manager in go.mod, for the end-to-end tests.
package tools

import _ "sigs.k8s.io/kueue/cmd/kueue"
