version: "2"

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - nilerr
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
    - usetesting
    - wastedassign
  settings:
    govet:
      enable-all: true
      disable: [fieldalignment, shadow]
    nolintlint:
      require-explanation: true
      require-specific: true
    exhaustive:
      default-signifies-exhaustive: true
    errorlint:
      asserts: false
      comparison: false
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (github.com/samsalog/samsa/log/vfs.File).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (*os.File).Close
        - crypto/rand.Read
    revive:
      enable-all-rules: false
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
    staticcheck:
      # Doc comments may begin with an article, and error texts with the name of a field.
      checks: [all, -ST1000, -ST1005, -ST1020, -ST1021, -ST1022, -QF1001, -QF1008, -SA1004, -QF1002]
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^fmt\.Print.*$
          msg: a library does not write to the terminal
        - pattern: ^os\.Exit$
          msg: a library does not exit the process
    depguard:
      rules:
        library:
          files: [$all, "!$test", "!**/examples/**", "!**/sqloffsets/billing/**", "!**/remote/rides/**", "!**/*test/**"]
          deny:
            - pkg: log$
              desc: log through the caller's *slog.Logger
            - pkg: flag
              desc: a library has no flags
            - pkg: os/signal
              desc: a library handles no signals
            - pkg: testing
              desc: test helpers stay out of users' binaries
            - pkg: github.com/stretchr/testify
              desc: test libraries stay out of users' binaries
        log:
          files: ["**/log/*.go", "**/log/vfs/*.go", "**/log/internal/**", "!$test"]
          list-mode: lax
          allow: [github.com/samsalog/samsa/log/vfs, github.com/samsalog/samsa/log/internal, github.com/samsalog/samsa/log/batchheader, github.com/samsalog/samsa/log/journal, github.com/samsalog/samsa/log/removal, github.com/samsalog/samsa/internal/base/osfile, github.com/samsalog/samsa/internal/base/sysmem, github.com/samsalog/samsa/internal/base/workdir]
          deny:
            - pkg: github.com/samsalog/samsa
              desc: package log depends only on its own subpackages, batchheader, the journal, the removal queue, osfile, sysmem and workdir
        leaves:
          files: ["**/transport/*.go", "**/internal/base/wire/*.go", "**/internal/base/metrics/*.go", "!$test"]
          deny:
            - pkg: github.com/samsalog/samsa
              desc: this package is a leaf
        topics:
          files: ["**/partition/topics/*.go", "!$test"]
          list-mode: lax
          allow: [github.com/samsalog/samsa/partition$]
          deny:
            - pkg: github.com/samsalog/samsa
              desc: this package depends only on the vocabulary of package partition
        kmsg:
          files: [$all, "!$test", "!**/internal/kafka/**", "!**/transport/kafka/**", "!**/examples/**"]
          deny:
            - pkg: github.com/twmb/franz-go
              desc: only programs that use the Kafka adapters link franz-go
  exclusions:
    generated: lax
    rules:
      # Doc comments in a list may begin with "Name:".
      - linters: [revive]
        text: should be of the form
      - path: (examples|sqloffsets/billing|remote/rides)/
        linters: [forbidigo, revive]
      - path: (_test\.go|test/.*\.go)$
        linters: [errcheck, forbidigo, unconvert]
