//go:build tools

// Package tools pins Karpenter with its KWOK provider in go.mod, for the end-to-end tests.
package tools

import _ "sigs.k8s.io/karpenter/kwok"
