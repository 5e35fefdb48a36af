package atomicity

// The client settings of transactions, whatever a framework calls them.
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
