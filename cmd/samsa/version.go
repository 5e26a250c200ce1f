package main

import (
	"cmp"
	"runtime"
	"runtime/debug"
)

// versionJSON is the JSON output of "version".
type versionJSON struct {
	Version  string // the module version, which for an untagged commit ends with its hash
	Go       string
	Platform string
}

func printVersion(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		v := versionJSON{Version: "(devel)", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
		if build, ok := debug.ReadBuildInfo(); ok {
			v.Version = cmp.Or(build.Main.Version, v.Version)
		}
		return c.PrintResult(v, "samsa %s %s %s", v.Version, v.Go, v.Platform)
	}
}
