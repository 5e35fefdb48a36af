// Package syncs tests assay's disk from end to end. A server stores its log in each way that Linux
// offers, and every run must get the verdict that the server would deserve on a real disk.
package syncs
