package target

import (
	"context"
	"fmt"
	"io"
	"regexp"
)

// OptVersion is the option of a target with a Server that says which version of the system runs.
// Its default is the newest version that is known to work. `--target name@version` sets it.
const OptVersion = "version"

var versionText = regexp.MustCompile(`^v?[0-9]+(\.[0-9]+)*(-[0-9A-Za-z]+([.-][0-9A-Za-z]+)*)?$`)

// CheckVersion returns an error unless text has the form of a version. Such text is safe in a path,
// in the name of an image, and as an argument.
func CheckVersion(text string) error {
	if len(text) > 64 || !versionText.MatchString(text) {
		return fmt.Errorf("invalid version %q (want one such as 4.0.1)", text)
	}
	return nil
}

// Server finds the program of a system on this machine, or fetches it.
type Server interface {
	// Locate reports where the program is installed, or which version Fetch would download. It
	// changes nothing and does not use the network. If neither is possible, the error gives the
	// reason and the remedy.
	Locate(ctx context.Context, w Wanted) (Location, error)
	// Fetch makes the program ready to run, downloading it if necessary. It reports slow steps to
	// progress. Several processes may call it at once.
	Fetch(ctx context.Context, w Wanted, progress io.Writer) (Location, error)
}

// Wanted says which program of a system the user asks for.
type Wanted struct {
	Version string // empty: any that is installed, or else the default
	Program string // a file or directory that the user names; empty: none
	Clock   bool   // its wall clock will be shifted, which may need a separate build
}

// Location says where the program of a system is.
type Location struct {
	Version string
	Path    string // what the target needs to start it; empty: it is not here
	From    string // for people: where it was found, or would be fetched from
	Bytes   int64  // about how much would be fetched; 0: unknown, or nothing
	Cached  bool   // From is an entry of assay's cache, which is fetched again if it is deleted
}

// Published is a Server that can list the released versions of its system.
type Published interface {
	// Versions returns the versions that could be fetched, in any order. It uses the network.
	Versions(ctx context.Context) ([]string, error)
}
