// Package promise defines the guarantees of each reference broker configuration: which anomalies
// are allowed after which events. It reads only options and imports no broker code, so a broker bug
// cannot weaken the guarantees.
//
// A test keeps the tables of docs/exemptions.md equal to these rules.
package promise
