// Package osproc queries the operating system about processes: whether one is alive or stopped,
// when it started, and which processes have a given environment variable. It also ties a child
// process to the life of this one, selects the variables that it inherits, and measures the machine's load.
//
// If a platform does not provide a value, a function returns the zero value, as its documentation
// describes.
package osproc
