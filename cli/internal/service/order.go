package service

// This file checks the order of the outputs. All inputs have the same key, so Kafka orders those of
// one partition. Only an input's first output counts, because redelivery repeats earlier ones.

// findReordered maps each input whose output came too late to a later input that overtook it. Dead
// letters have no order, and neither have different partitions of an output topic.
func (d *driver) findReordered() map[*input]*input {
	overtakers := make(map[*input]*input)
	if !d.Ordered {
		return overtakers
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dest := range d.outputs.ordered() {
		for _, sequences := range dest.firstOutputs {
			findOvertakers(inputsAt(d.inputs, sequences), overtakers)
		}
	}
	return overtakers
}

// findOvertakers takes inputs in the order of their first outputs.
func findOvertakers(inputs []*input, overtakers map[*input]*input) {
	latest := make(map[int32]*input)
	for _, in := range inputs {
		switch other := latest[in.partition]; {
		case in.aborted, in.isGivenUp, in.offset < 0:
		case other != nil && other.offset > in.offset:
			overtakers[in] = other
		default:
			latest[in.partition] = in
		}
	}
}

// inputsAt ignores the sequence numbers that no input has.
func inputsAt(all []*input, sequences []int) (inputs []*input) {
	for _, sequence := range sequences {
		if 1 <= sequence && sequence <= len(all) {
			inputs = append(inputs, all[sequence-1])
		}
	}
	return inputs
}

// ordered returns the main destination, and the others that get every input.
func (o *outputs) ordered() (all []*destination) {
	for i, dest := range o.destinations {
		if i == 0 || dest.required {
			all = append(all, dest)
		}
	}
	return all
}

// scatters reports whether the outputs of one input partition are in several partitions of dest.
func (dest *destination) scatters(inputs []*input) bool {
	target := make(map[int32]int32)
	for partition, sequences := range dest.firstOutputs {
		for _, in := range inputsAt(inputs, sequences) {
			if other, ok := target[in.partition]; ok && other != partition {
				return true
			}
			target[in.partition] = partition
		}
	}
	return false
}
