package targetfile

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

var (
	// configPath matches a use of .config, and the literal start of the path below it.
	configPath = regexp.MustCompile(`[{\s($]\.config\b(?:\s*-?\}\}/(?:\./?)?([\w./-]*))?`)
	dataPath   = regexp.MustCompile(`\.data\s*-?\}\}/\S*`)
)

// checkFilesAreNamed rejects a file that the templates do not lead the server to. A server that
// looked for it in its working directory could start without it, and be tested with other settings.
func (n *node) checkFilesAreNamed() error {
	paths := configPath.FindAllStringSubmatch(n.templateText(), -1)
	for _, name := range sortedKeys(n.Files) {
		isNamed := slices.ContainsFunc(paths, func(match []string) bool {
			return strings.HasPrefix(strings.TrimPrefix(path.Clean(name), "."), match[1])
		})
		for other, content := range n.Files { // an include can be relative to the including file
			isNamed = isNamed || other != name && strings.Contains(dataPath.ReplaceAllString(content.text, ""), path.Base(name))
		}
		if content := n.Files[name]; !isNamed {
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
