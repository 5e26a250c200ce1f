// Package gate tests the scripts in .ci, on copies in temporary repositories. It needs bash and git.
package gate
