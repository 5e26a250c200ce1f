package main

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func encodeUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestParseUsersAcceptsFilesAsEditorsSaveThem(t *testing.T) {
	for name, contents := range map[string]string{
		"plain":            "ann:a:b#c d\nzoë:pw\n",
		"no final newline": "ann:a:b#c d\nzoë:pw",
		"CRLF and BOM":     "\ufeffann:a:b#c d\r\nzoë:pw\r\n",
		"CR":               "ann:a:b#c d\rzoë:pw\r",
		"joined files":     "\ufeff# first\nann:a:b#c d\n\ufeffzoë:pw\n",
		"comments":         "# users\n\n  # bob:old\nann:a:b#c d # analyst\nzoë:pw\t#\n",
		"spaces":           "  ann : a:b#c d  \n\tzoë:\tpw\t\n",
	} {
		users, err := parseUsers([]byte(contents), func(int) { t.Error(name, "has no quotes") })
		require.NoError(t, err, name)
		require.Equal(t, map[string]string{"ann": "a:b#c d", "zoë": "pw"}, users, name)
	}
}

func TestParseUsersNamesTheLineWithoutQuotingIt(t *testing.T) {
	for contents, want := range map[string]string{
		"s3cret":                 "line 1 is not NAME:PASSWORD",
		"a:b\r\n\r\nann=s3cret":  "line 3 is not NAME:PASSWORD",
		":s3cret":                "line 1 is not NAME:PASSWORD",
		"s3cret: ":               "line 1 is not NAME:PASSWORD",
		"ann: #s3cret":           "line 1 is not NAME:PASSWORD",
		"ann:s3cret\nann:s3cret": "line 2 repeats the name",
		"ann:s3cret\xe9":         "save the file as UTF-8",
		"ann:s3cret\x00":         "control characters",
		encodeUTF16(binary.LittleEndian, "# users\r\nann:s3cret\r\n"): "line 1 has control characters or an unknown encoding; save the file as UTF-8",
		encodeUTF16(binary.BigEndian, "ann:s3cret"):                   "save the file as UTF-8",
		"ann:$2y$05$s3cret" + strings.Repeat("x", 47):                 "give the password itself",
	} {
		_, err := parseUsers([]byte(contents), func(int) {})
		require.ErrorContains(t, err, want, "%q", contents)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestUsersFileWarnsOfQuotes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	require.NoError(t, os.WriteFile(path, []byte("ann:\"s3cret\"\nbob:it's\n'cy':s3cret\n\"di:s3cret\"\ned:\"s3cret #2\"\n"), 0o600))
	var logged strings.Builder
	users, err := openUsersFile(path, slog.New(slog.NewTextHandler(&logged, nil)))
	require.NoError(t, err)
	require.True(t, users.verify("ann", `"s3cret"`))
	require.Equal(t, []string{"line=1", "line=3", "line=4", "line=5"}, regexp.MustCompile(`line=\d`).FindAllString(logged.String(), -1))
	require.NotContains(t, logged.String(), "s3cret")
}

func FuzzParseUsers(f *testing.F) {
	f.Add([]byte("\ufeff# users\r\nann : a:b#c # d\r\n"))
	f.Add([]byte(encodeUTF16(binary.BigEndian, "ann:pw")))
	f.Fuzz(func(t *testing.T, contents []byte) {
		users, _ := parseUsers(contents, func(int) {})
		for name, password := range users {
			require.NotEmpty(t, name)
			require.NotEmpty(t, password)
			require.NotContains(t, name, ":")
			require.False(t, strings.ContainsAny(name+password, "\x00\r\n"))
		}
	})
}

func writeUsersFile(t *testing.T, contents string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "users.txt")
	require.NoError(t, os.WriteFile(path, []byte(contents), 0o600))
	return path
}

func TestOpenUsersFileExplainsUnusableFiles(t *testing.T) {
	for path, want := range map[string]string{
		writeUsersFile(t, "# nobody\n"):       "lists no user; add a line NAME:PASSWORD",
		writeUsersFile(t, ""):                 "lists no user",
		writeUsersFile(t, "s3cret\n"):         "users.txt: line 1",
		filepath.Join(t.TempDir(), "missing"): "missing",
		"ann:s3cret":                          "write the lines NAME:PASSWORD into a file",
	} {
		_, err := openUsersFile(path, slog.New(slog.DiscardHandler))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestUsersFileFollowsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		path := writeUsersFile(t, "ann:old\nbob:pw\n")
		users, err := openUsersFile(path, slog.New(slog.NewTextHandler(&log, nil)))
		require.NoError(t, err)
		save := func(contents string) {
			require.NoError(t, os.WriteFile(path, []byte(contents), 0o600))
			time.Sleep(usersReloadInterval)
		}
		require.True(t, users.verify("ann", "old"))
		require.False(t, users.verify("ann", "pw"))
		require.False(t, users.verify("nobody", ""))

		save("ann:new\n")
		require.True(t, users.verify("ann", "new"))
		require.False(t, users.verify("ann", "old"))
		_, err = users.scramSecret("bob")
		require.Error(t, err)

		for range 2 {
			save("s3cret\n")
			require.True(t, users.verify("ann", "new"), "an invalid file changes nothing")
		}
		require.Equal(t, 1, strings.Count(log.String(), "users file not reloaded"))
		require.NotContains(t, log.String(), "s3cret")

		save("# ann:new\n")
		require.False(t, users.verify("ann", "new"), "the last user can be removed too")
	})
}
