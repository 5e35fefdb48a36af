package targetfile

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

var (
	commentLine = regexp.MustCompile(`(?m)^\s*#.*$`)
	configPath  = regexp.MustCompile(`\.config\s*-?\}\}(/[^\s"',:;=]*)?`)
)

// needsWorkingDir reports whether a process may look for one of a node's files in its working directory,
// which is the data directory. That is so unless the templates reach the file only through {{.config}}.
func (n *node) needsWorkingDir(name string) bool {
	text := commentLine.ReplaceAllString(n.templateText(), "")
	isInConfigDir := false
	for _, match := range configPath.FindAllStringSubmatch(text, -1) {
		named := strings.Trim(match[1], "/")
		isInConfigDir = isInConfigDir || named == "" || strings.HasPrefix(name+"/", named+"/")
	}
	return !isInConfigDir || strings.Contains(configPath.ReplaceAllString(text, ""), name)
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
