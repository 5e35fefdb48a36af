package cli

// explainTerms returns the entries of `assay explain` for the words in a run's last lines.
func explainTerms() []glossaryEntry {
	verdict := func(id, text string) glossaryEntry { return glossaryEntry{id: id, kind: "a verdict", text: text} }
	term := func(id, alias, text string) glossaryEntry {
		return glossaryEntry{id: id, alias: alias, kind: "a term", text: text}
	}
	return []glossaryEntry{
		verdict("VALID", "No anomaly was found (exit 0). The history may still be not linearizable, if that is not guaranteed."),
		verdict("PERMITTED", "Anomalies were found, and the configuration allows all of them (exit 4). "+
			"Messages may have been lost. Change the configuration if you need a stronger guarantee."),
		verdict("INVALID", "The system violated the configuration's guarantee, or a gate such as --fail-on failed (exit 3)."),
		verdict("UNKNOWN", "The run has too little evidence, or it is unclear whether the guarantee allows an anomaly (exit 2). "+
			"The output gives the reason."),
		term("strength", "protected", "How many of the acknowledged messages were protected. A message is protected if losing it "+
			"would violate the guarantee, given the faults of this run. If few were, a VALID verdict proves little."),
		term("linearizable", "linearizability", "Every operation appears to take effect at one instant between its invocation "+
			"and its completion. Most brokers do not guarantee that for reads. --fail-on nonlinearizable requires it."),
		term("incident", "", "One event with its consequences, such as a failover and the messages that it lost."),
		term("exemption", "", "A documented exception to a guarantee, such as data loss after an unclean leader election."),
	}
}
