// Package archtest tests rules of the code base that no compiler checks: allowed imports, no lock
// held across a wait in code that runs in a synctest bubble, no mutable state in packages, no
// sleeping in tests, and limits on parameters and function length. It has only tests.
package archtest
