package sandbox

import "path/filepath"

// rootTempName names the directory behind a node's /tmp.
const rootTempName = ".root-tmp" // hidden, so that go list and artifact uploads skip the names in it

// LastingDirs returns the directories, other than its disk, in which a node's files outlast a power
// loss. It maps the node's paths to the host's. nodeDir is the node's directory in Config.Dir.
func LastingDirs(nodeDir string) map[string]string {
	return map[string]string{
		ConfigDir: filepath.Join(nodeDir, filepath.Base(ConfigDir)),
		tempDir:   filepath.Join(nodeDir, filepath.Base(tempDir)),
		"/tmp":    filepath.Join(nodeDir, rootTempName),
	}
}
