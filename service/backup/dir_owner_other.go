//go:build !unix

package backup

import "os"

func inheritOwner(*os.File, string) {}

func inheritDirOwner(_, _ string) {}
