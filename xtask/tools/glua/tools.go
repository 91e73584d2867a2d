//go:build tools

// Package tools pins the Lua interpreter that runs Argo CD's health checks in go.mod.
package tools

import _ "github.com/yuin/gopher-lua/cmd/glua"
