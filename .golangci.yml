version: "2"
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - funlen
    - gochecknoinits
    - interfacebloat
    - misspell
    - nolintlint
    - revive
  settings:
    funlen:
      lines: 70
      statements: -1
      ignore-comments: true
    interfacebloat:
      max: 5
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          arguments: ["disableStutteringCheck"]
        - name: package-comments
        - name: error-naming
        - name: receiver-naming
        - name: context-as-argument
        - name: blank-imports
  exclusions:
    presets: [std-error-handling]
    rules:
      - path: _test\.go
        linters: [funlen, errcheck, revive]
formatters:
  enable: [gofmt]
