//go:build tools

// Package tools pins promtool, which tests the alerting rules, in go.mod.
package tools

import _ "github.com/prometheus/prometheus/cmd/promtool"
