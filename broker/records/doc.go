// Package records validates record batches. It checks a batch's header against its records,
// decompresses and recompresses batches within size limits, and finds records by timestamp.
//
// It stores nothing and knows no partition: offsets are relative to the batch. It trusts none of
// its input, which comes from clients and disks.
//
// Source: https://kafka.apache.org/documentation/#recordbatch, and Apache Kafka's LogValidator
// where that page says nothing.
package records
