package steplearn

import (
	"path"
	"slices"
)

// maxProbes is how many files of a directory that have not recurred may get an episode. Each costs the whole
// wait for a step if its name was generated.
const maxProbes = 3

// recurring returns the candidates that are worth an episode, including those of earlier runs that had to wait.
// A file that has been seen only once is either rare or has a generated name. It gets a single episode, whose run
// shows that name again or further ones.
func (l *Learner) recurring(found []*candidate) (ready []*candidate) {
	all := slices.Concat(l.waiting, found)
	l.waiting = nil
	for _, c := range all {
		c.Steps[len(c.Steps)-1].Path = l.names.kindOf(c.path) // its pattern may be known by now
	}
	slices.SortStableFunc(all, func(a, b *candidate) int { return a.cost() - b.cost() })
	probed := l.probedFiles()
	for _, c := range all {
		file := l.names.seenOnce(c.kind().Path)
		switch dir := path.Dir(file); {
		case file == "":
			ready = append(ready, c)
		case len(probed[dir]) < maxProbes && !slices.Contains(probed[dir], file):
			probed[dir] = append(probed[dir], file)
			ready = append(ready, c)
		default:
			l.waiting = append(l.waiting, c)
		}
	}
	return ready
}

// probedFiles returns, by directory, the files that have had an episode and have not recurred.
func (l *Learner) probedFiles() map[string][]string {
	probed := make(map[string][]string)
	for kind := range l.known {
		file := l.names.seenOnce(kind.Path)
		if dir := path.Dir(file); file != "" && !slices.Contains(probed[dir], file) {
			probed[dir] = append(probed[dir], file)
		}
	}
	return probed
}
