// Package browser tests the page of package service/ops/page in Chromium.
//
//	go test .                                      # skips without Chromium; fails if CI is set
//	SAMSA_CHROMIUM=/opt/chrome/chrome go test .    # if it is not on PATH
//	go test . -screenshots /tmp                    # also writes a picture of each view
//
// The test speaks the DevTools protocol over a pipe, so it needs no driver library.
package browser
