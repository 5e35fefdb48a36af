// Package guide tests the manual: its links, the size and order of the guide, and its code blocks.
// The subpackages are the examples of docs/go-target.md.
package guide
