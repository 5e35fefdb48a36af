// Package archtest tests rules of the code base that no compiler checks: allowed imports, no lock
// held across a wait in code that runs in a synctest bubble, and no mutable state in packages. It
// has only tests.
package archtest
