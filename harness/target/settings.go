package target

import "errors"

// ErrOtherSystem is returned by Target.ReadSettings for files that have none of its settings.
var ErrOtherSystem = errors.New("the files are for another system")

// UserFile is a file of a user.
type UserFile struct {
	Path string
	Text []byte // as it was saved
}

// Settings is the configuration that a system's own files describe.
type Settings struct {
	Config          // has every option that its promise depends on, because assay's defaults differ
	Notes  []string // what the files leave open, and what was assumed instead
}
