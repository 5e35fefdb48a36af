// Package forge contains black-box tests of the checkers. They modify the recorded runs in
// histories/corpus/runs in ways whose correct verdict is known.
package forge
