// The account that runs a node. The agent itself needs root, so the engine cannot select it.

package agent

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/assay-project/assay/internal/nodes/machine"
)

// nodeUser returns the account that UserEnv names, or nil for root in its own group.
func nodeUser() (*machine.Account, error) {
	user, err := machine.LookupAccount(cmp.Or(os.Getenv(UserEnv), "0"))
	if err != nil || user.UID == 0 && user.GID == 0 {
		return nil, err
	}
	return user, nil
}

// prepareForUser sets HOME, and gives the user its output streams, as docker run does. It also gives it
// the node's directories, and the files with their parent directories, in which a server may replace them.
func prepareForUser(user *machine.Account, files map[string][]byte) (err error) {
	uid, gid := int(user.UID), int(user.GID)
	_, _ = os.Stdout.Chown(uid, gid), os.Stderr.Chown(uid, gid) // needed only to open /dev/stdout
	root, _ := machine.LookupAccount("0")                       // a number always resolves
	if isEngineDefault := os.Getenv("HOME") == root.Home; isEngineDefault {
		err = os.Setenv("HOME", user.Home)
	}
	for path := range files {
		err = cmp.Or(err, os.Chown(path, uid, gid), os.Chown(filepath.Dir(path), uid, gid))
	}
	chown := func(path string, _ fs.DirEntry, err error) error { return cmp.Or(err, os.Lchown(path, uid, gid)) }
	for _, dir := range []string{os.Getenv(DataEnv), os.Getenv(LogsEnv)} {
		if dir != "" { // PostgreSQL requires a private data directory
			err = cmp.Or(err, os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o700), filepath.WalkDir(dir+"/", chown))
		}
	}
	if err != nil {
		return fmt.Errorf("give the node's files to user %s: %w", user.Name, err)
	}
	return nil
}
