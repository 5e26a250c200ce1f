//go:build unix && !(cgo && libsqlite3)

package sqltest

var cgoDrivers []Driver
