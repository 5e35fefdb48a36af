package targetfile

import "path/filepath"

// writable renders the paths of this machine that a node may change.
func (r *renderer) writable(templates []scalar) (paths []string) {
	for _, template := range templates {
		path := r.render(template)
		if !filepath.IsAbs(path) && r.err == nil {
			r.err = template.errorf("writable has %q (want an absolute path, such as {{.dir}}/cache)", path)
		}
		paths = append(paths, path)
	}
	return paths
}
