package main

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/kafka/sasl"
)

// usersReloadInterval is how long a usersFile trusts the contents that it has read.
const usersReloadInterval = time.Second

// A usersFile verifies logins against a file of names and passwords, and follows changes to it. Its
// errors and log messages never quote the file's contents. It is safe for concurrent use.
type usersFile struct {
	path   string
	logger *slog.Logger

	mu        sync.Mutex // guards the fields below
	readAt    time.Time
	contents  []byte // the latest valid contents
	users     map[string]credential
	lastError string // the reason why the latest reload failed, or empty
}

// A credential verifies one user's password.
type credential struct {
	digest [sha256.Size]byte  // for the page, whose every request carries the password
	scram  func() sasl.Secret // for the Kafka port; derived at first use, because that takes milliseconds
}

// openUsersFile reads the file at path, which must list at least one user.
func openUsersFile(path string, logger *slog.Logger) (*usersFile, error) {
	u := &usersFile{path: path, logger: logger}
	err := u.reload()
	_, unreadable := errors.AsType[*fs.PathError](err)
	switch {
	case unreadable && strings.Contains(path[len(filepath.VolumeName(path)):], ":"): // probably NAME:PASSWORD, which must not be logged
		return nil, cli.UsageError("-users names no file that can be read; write the lines NAME:PASSWORD into a file, and give its path")
	case err != nil:
		return nil, fmt.Errorf("-users: %w", err)
	case len(u.users) == 0:
		return nil, fmt.Errorf("-users: %s lists no user; add a line NAME:PASSWORD", path)
	}
	return u, nil
}

// reload reads the file again. After an error, the previous users stay valid.
func (u *usersFile) reload() error {
	u.readAt = time.Now()
	contents, err := os.ReadFile(u.path)
	if err != nil || bytes.Equal(contents, u.contents) {
		return err
	}
	passwords, err := parseUsers(contents, func(line int) {
		u.logger.Warn("quotes in the users file are part of a name or password", "file", u.path, "line", line,
			"remedy", "remove the quotes, unless the user types them")
	})
	if err != nil {
		return fmt.Errorf("%s: %w", u.path, err)
	}
	u.contents, u.users = contents, make(map[string]credential, len(passwords))
	for name, password := range passwords {
		u.users[name] = credential{sha256.Sum256([]byte(password)), sync.OnceValue(func() sasl.Secret { return sasl.NewSecret(password) })}
	}
	return nil
}

func (u *usersFile) lookUp(name string) (credential, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.readAt) >= usersReloadInterval {
		if err := u.reload(); err == nil {
			u.lastError = ""
		} else if err.Error() != u.lastError {
			u.lastError = err.Error()
			u.logger.Error("users file not reloaded; the previous users stay valid", "error", err,
				"remedy", "correct the file that -users names")
		}
	}
	c, ok := u.users[name]
	return c, ok
}

// scramSecret returns a user's secret for the Kafka listener.
func (u *usersFile) scramSecret(name string) (sasl.Secret, error) {
	c, ok := u.lookUp(name)
	if !ok {
		return sasl.Secret{}, sasl.ErrBadCredentials
	}
	return c.scram(), nil
}

// verify reports whether the user exists and has this password.
func (u *usersFile) verify(name, password string) bool {
	c, ok := u.lookUp(name)
	digest := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(digest[:], c.digest[:]) == 1 && ok
}

var (
	lineBreak       = regexp.MustCompile(`\r\n|\r|\n`)
	userComment     = regexp.MustCompile(`(^|\s)#.*`)
	beginsWithQuote = regexp.MustCompile(`^["'“‘]`)
	// htpasswdHash matches the output of htpasswd, whose files look like a users file.
	htpasswdHash = regexp.MustCompile(`^(\$(2[abxy]|apr1|5|6)\$.{20,}|\{SHA\}.{28})$`)
)

// parseUsers returns the passwords in a users file, by name. Each line is NAME:PASSWORD or empty.
// As in a shell, a # that begins a word begins a comment. Spaces around a name or a password are
// ignored. Quotes are not, so onQuoted gets the number of each line in which either begins with one.
func parseUsers(contents []byte, onQuoted func(line int)) (map[string]string, error) {
	passwords := make(map[string]string)
	for i, line := range lineBreak.Split(string(contents), -1) {
		line = strings.TrimPrefix(line, "\ufeff") // joined files have several byte order marks
		if line = strings.TrimSpace(userComment.ReplaceAllString(line, "")); line == "" {
			continue
		}
		name, password, _ := strings.Cut(line, ":")
		name, password = strings.TrimSpace(name), strings.TrimSpace(password)
		switch {
		case !utf8.ValidString(line) || strings.ContainsFunc(name+password, unicode.IsControl):
			return nil, fmt.Errorf("line %d has control characters or an unknown encoding; save the file as UTF-8 text", i+1)
		case name == "" || password == "":
			return nil, fmt.Errorf("line %d is not NAME:PASSWORD", i+1)
		case passwords[name] != "":
			return nil, fmt.Errorf("line %d repeats the name of an earlier line; remove one of them", i+1)
		case htpasswdHash.MatchString(password):
			return nil, fmt.Errorf("line %d has a hash from htpasswd; give the password itself, which SCRAM needs", i+1)
		}
		if beginsWithQuote.MatchString(name) || beginsWithQuote.MatchString(password) { // a comment may have the other one
			onQuoted(i + 1)
		}
		passwords[name] = password
	}
	return passwords, nil
}
