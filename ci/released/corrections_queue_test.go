package main

const queueHasCauses = "a queue has the causes of a log: one power loss explains the lost messages and the undone removals"

var (
	queueRun = []string{"5185948e-hunt-queue-register"}

	queueCauses = map[string]string{
		"causes[duplicate]": `{"class":"duplicate","count":5,"faults":[3],"from_ms":4054,"location":{"anomaly":"1d76698ae3224f27","episode":` +
			`2,"events":[{"at_ms":1407},{"at_ms":2654,"node":"n1"},{"at_ms":3053,"node":"n1"},{"at_ms":3197,"node":"n1"},{"` +
			`at_ms":4900},{"at_ms":4900,"node":"n1"},{"at_ms":4900,"node":"n3"}],"faults":[0,1,2,3],"first_damaged":{"at_ms` +
			`":5362,"node":"n1"},"key_steps":[{"at_ms":2653,"node":"n1"}],"last_intact":{"at_ms":4053,"node":"n1"},"log":[{` +
			`"at_ms":3458,"node":"n1"},{"at_ms":5206,"node":"n1"},{"at_ms":5206,"node":"n1"},{"at_ms":5206,"node":"n1"}],"n` +
			`odes":["n1"]},"messages":[4000002,4000003,4000004,4000005,4000006],"name":"removal-undone","nodes":["n1","n2",` +
			`"n3"],"partition":0,"to_ms":4900}`,
		"causes[lost-write].faults":                       "[3]",
		"causes[lost-write].from_ms":                      "3844",
		"causes[lost-write].location.episode":             "2",
		"causes[lost-write].location.events[#10]":         "null",
		"causes[lost-write].location.events[#11]":         "null",
		"causes[lost-write].location.events[#12]":         "null",
		"causes[lost-write].location.events[#13]":         "null",
		"causes[lost-write].location.events[#14]":         "null",
		"causes[lost-write].location.events[#15]":         "null",
		"causes[lost-write].location.events[#16]":         "null",
		"causes[lost-write].location.events[#17]":         "null",
		"causes[lost-write].location.events[#8].at_ms":    "23339",
		"causes[lost-write].location.events[#8].node":     `"n3"`,
		"causes[lost-write].location.events[#9]":          "null",
		"causes[lost-write].location.faults":              "[0,1,2,3]",
		"causes[lost-write].location.first_damaged.at_ms": "5281",
		"causes[lost-write].location.first_damaged.node":  `"n1"`,
		"causes[lost-write].location.log[#1].at_ms":       "3458",
		"causes[lost-write].location.log[#2].at_ms":       "5206",
		"causes[lost-write].location.log[#2].node":        `"n1"`,
		"causes[lost-write].location.log[#3].at_ms":       "5206",
		"causes[lost-write].location.log[#3].node":        `"n1"`,
		"causes[lost-write].location.log[#4].at_ms":       "5206",
		"causes[lost-write].location.log[#4].node":        `"n1"`,
		"causes[lost-write].location.log[#5]":             "null",
		"causes[lost-write].location.log[#6]":             "null",
		"causes[lost-write].location.nodes":               `["n1"]`,
		"causes[lost-write].name":                         `"never-flushed"`,
		"causes[lost-write].nodes":                        `["n1","n2","n3"]`,
		"causes[lost-write].to_ms":                        "5281",
	}
	queueIncidents = map[string]string{
		"incidents[duplicate]":                                     "null",
		"incidents[lost-write].anomalies[duplicate]":               `{"class":"duplicate","count":5,"ruling":"forbidden"}`,
		"incidents[lost-write].cause.faults":                       "[3]",
		"incidents[lost-write].cause.from_ms":                      "3844",
		"incidents[lost-write].cause.location.episode":             "2",
		"incidents[lost-write].cause.location.events[#10]":         "null",
		"incidents[lost-write].cause.location.events[#11]":         "null",
		"incidents[lost-write].cause.location.events[#12]":         "null",
		"incidents[lost-write].cause.location.events[#13]":         "null",
		"incidents[lost-write].cause.location.events[#14]":         "null",
		"incidents[lost-write].cause.location.events[#15]":         "null",
		"incidents[lost-write].cause.location.events[#16]":         "null",
		"incidents[lost-write].cause.location.events[#17]":         "null",
		"incidents[lost-write].cause.location.events[#8].at_ms":    "23339",
		"incidents[lost-write].cause.location.events[#8].node":     `"n3"`,
		"incidents[lost-write].cause.location.events[#9]":          "null",
		"incidents[lost-write].cause.location.faults":              "[0,1,2,3]",
		"incidents[lost-write].cause.location.first_damaged.at_ms": "5281",
		"incidents[lost-write].cause.location.first_damaged.node":  `"n1"`,
		"incidents[lost-write].cause.location.log[#1].at_ms":       "3458",
		"incidents[lost-write].cause.location.log[#2].at_ms":       "5206",
		"incidents[lost-write].cause.location.log[#2].node":        `"n1"`,
		"incidents[lost-write].cause.location.log[#3].at_ms":       "5206",
		"incidents[lost-write].cause.location.log[#3].node":        `"n1"`,
		"incidents[lost-write].cause.location.log[#4].at_ms":       "5206",
		"incidents[lost-write].cause.location.log[#4].node":        `"n1"`,
		"incidents[lost-write].cause.location.log[#5]":             "null",
		"incidents[lost-write].cause.location.log[#6]":             "null",
		"incidents[lost-write].cause.location.nodes":               `["n1"]`,
		"incidents[lost-write].cause.name":                         `"never-flushed"`,
		"incidents[lost-write].cause.nodes":                        `["n1","n2","n3"]`,
		"incidents[lost-write].cause.to_ms":                        "5281",
		"incidents[lost-write].faults":                             "[3]",
		"incidents[lost-write].from_ms":                            "3844",
		"incidents[lost-write].nodes":                              `["n1","n2","n3"]`,
		"incidents[lost-write].number":                             "1",
		"incidents[lost-write].to_ms":                              "5281",
	}
)
