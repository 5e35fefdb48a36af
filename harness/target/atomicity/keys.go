package atomicity

// The canonical keys of transaction-related client settings. Framework-specific names are mapped to
// these.
const (
	KeyTransactionalID = "transactional.id"
	KeyGuarantee       = "processing.guarantee" // present only if it may be exactly-once
	KeyIsolation       = "isolation.level"
)

// The values of KeyIsolation.
const (
	ReadCommitted   = "read_committed"
	ReadUncommitted = "read_uncommitted"
)
