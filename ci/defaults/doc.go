// Package defaults defines what a test without options must detect. Given only a target file and its
// catalog, assaytest.Run must fail on each bug of testdata/server, and pass each correct variant.
package defaults
