package targetfile

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"sync"
)

// checkFilesAreNamed rejects files to which no template leads the server. A server that looked for
// them in its data directory could start without them, and be tested with other settings.
func (n *node) checkFilesAreNamed() error {
	for _, name := range sortedKeys(n.Files) {
		isIn := func(dir string) bool {
			return regexp.MustCompile(`\.` + dir + `\s*\}\}/` + regexp.QuoteMeta(name) + `($|[^\w./-])`).MatchString(n.templateText())
		}
		mayBeCopied := n.Format.bootstrap.isGiven() || n.Format.join.isGiven() || isIn("config")
		if !n.uses("config") || isIn("data") && !mayBeCopied {
			content := n.Files[name]
			return content.errorf("no template names {{.config}}/%s: files are written to {{.config}}, and "+
				"{{.data}}, the working directory, starts empty (a format command can copy a file there)", name)
		}
	}
	return nil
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
