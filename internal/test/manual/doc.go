// Package manual checks the README, the changelog and the pages under docs against the source:
// their links, paths, commands, Go code and reference tables. It contains only tests.
//
// -run InstallCommands runs the documented install commands in a new module, against a file proxy that serves the working
// tree as a release, and against a clone. Packages are resolved, and with -install also built, as in .ci/long
// installation.
//
// -run Linker checks that a program which does not serve the page looks up no method by reflection, so that the linker
// removes unused methods. With -v it prints the sizes of the binaries.
package manual
