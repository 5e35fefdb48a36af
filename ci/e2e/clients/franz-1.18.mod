// An older franz-go, for `go build -modfile`: its consumers ask otherwise whether their position is
// still valid after a change of leaders.
module github.com/assay-project/assay/ci/e2e

go 1.27.0

require (
	github.com/twmb/franz-go v1.18.0
	github.com/twmb/franz-go/pkg/kadm v1.14.0
)

require (
	github.com/klauspost/compress v1.17.11 // indirect
	github.com/pierrec/lz4/v4 v4.1.21 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.9.0 // indirect
	golang.org/x/crypto v0.28.0 // indirect
)
