// Package osfile has the file operations of package os that Samsa uses, in a form that tolerates
// other programs' open files. On all systems but Windows, they only call package os. It also
// interprets the results of statfs.
//
// Virus scanners, indexers and backup programs open files that they do not own. Depending on the
// sharing mode that they ask for, Windows then refuses to open, truncate, rename, replace or remove
// those files, often with the error that it also uses for a lack of permission. This package tells
// the two apart, and works around the reader where it can. Otherwise it waits briefly, and then
// returns [ErrInUse].
package osfile
