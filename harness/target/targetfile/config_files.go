package targetfile

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
)

// configPath matches a use of .config, and the path below it if there is one.
var configPath = regexp.MustCompile(`[{\s($]\.config\b(?:\s*-?\}\}/([^\s"',:;=]+))?`)

// separatesConfig reports whether a process gets a configuration directory apart from its data. Files without
// the keys user and format by role may rely on one directory for both, unless their templates use .config for
// exactly their files.
func (n *node) separatesConfig() bool {
	named := make(map[string]bool)
	for _, match := range configPath.FindAllStringSubmatch(n.templateText(), -1) {
		named[match[1]] = true
	}
	return n.User.text != "" || n.Format.isByRole || slices.Equal(sortedKeys(named), sortedKeys(n.Files))
}

// hostCopies holds copies of the nodes' files on this machine, for a user's client.
type hostCopies struct {
	mu   sync.Mutex
	dirs map[string]string // by node
}

// dir returns a private directory with a node's files. It calls render only the first time.
func (h *hostCopies) dir(node string, render func() (map[string][]byte, error)) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if dir, ok := h.dirs[node]; ok {
		return dir, nil
	}
	files, err := render()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "assay-config-")
	if err != nil {
		return "", err
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			return "", errors.Join(err, os.RemoveAll(dir))
		}
	}
	if h.dirs == nil {
		h.dirs = make(map[string]string)
	}
	h.dirs[node] = dir
	return dir, nil
}

func (h *hostCopies) remove() (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, dir := range h.dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	clear(h.dirs)
	return err
}
