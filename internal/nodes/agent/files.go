package agent

import (
	"encoding/json"
	"fmt"
	"path"
)

// maxEncodedFilesBytes bounds the encoded files. Linux limits an environment variable, including
// its name, to 128 KiB (MAX_ARG_STRLEN).
const maxEncodedFilesBytes = 127 << 10

// EncodeFiles encodes files for the environment variable FilesEnv. The agent writes them in the
// container before it starts the node. The keys are absolute paths. The total size is limited to
// about 95 KB.
func EncodeFiles(files map[string][]byte) (string, error) {
	if err := validateFilePaths(files); err != nil {
		return "", err
	}
	data, err := json.Marshal(files)
	if err != nil {
		return "", fmt.Errorf("encode the node's files: %w", err)
	}
	if len(data) > maxEncodedFilesBytes {
		return "", fmt.Errorf("the node's files take %d bytes when encoded (want at most %d); put large ones into the image",
			len(data), maxEncodedFilesBytes)
	}
	return string(data), nil
}

// DecodeFiles is the inverse of EncodeFiles.
func DecodeFiles(encoded string) (map[string][]byte, error) {
	var files map[string][]byte
	if err := json.Unmarshal([]byte(encoded), &files); err != nil {
		return nil, fmt.Errorf("decode the node's files: %w", err)
	}
	if err := validateFilePaths(files); err != nil {
		return nil, err
	}
	return files, nil
}

// Step prepares a node's disk at one start of its container.
type Step struct {
	// IsNewDisk empties the data directory first. The engine gives a new volume the owner and mode
	// that the image has there, which a server may need, but also its files.
	IsNewDisk bool
	Files     map[string][]byte // by absolute path
	Command   []string          // if set, it runs instead of the node, and its writes are synced
}

func validateFilePaths(files map[string][]byte) error {
	for name := range files {
		if !path.IsAbs(name) || path.Clean(name) != name || name == "/" {
			return fmt.Errorf("bad file name %q of a node (want a clean absolute path)", name)
		}
	}
	return nil
}
