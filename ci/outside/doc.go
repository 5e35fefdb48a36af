// Package outside tests assay as other projects get it: imported by a module of their own,
// installed from a tag, downloaded as a release, and run as a GitHub action. It has tests only.
package outside
