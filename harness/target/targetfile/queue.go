package targetfile

import (
	"cmp"
	"strings"

	"github.com/assay-project/assay/checker/contract"
)

// queueKeys holds the keys under "queue". Their values are templates that can use the options.
type queueKeys struct {
	Redelivery     scalar `yaml:"redelivery-timeout"`
	SingleConsumer scalar `yaml:"single-consumer"`
	Order          scalar
}

const orderFIFO, orderAny = "fifo", "any"

// parse returns what the keys say about deliveries, given the effective options.
func (k queueKeys) parse(options map[string]string) (q contract.Queue, err error) {
	r := renderer{values: map[string]any{"options": options}, expander: newExpander()}
	delete(r.expander.Funcs, "env") // a saved run must get the same verdict on any machine
	for _, s := range []*scalar{&k.Redelivery, &k.SingleConsumer, &k.Order} {
		s.text = strings.ToLower(r.render(*s)) // YAML also spells True and TRUE
	}
	if r.err != nil {
		return q, r.err
	}
	if q.Redelivery, err = k.Redelivery.parseDuration(); err != nil {
		return q, err
	}
	q.SingleConsumer, q.FIFO = k.SingleConsumer.text == "true", k.Order.text == orderFIFO
	return q, cmp.Or(k.SingleConsumer.checkOptional("single-consumer", "true", "false"),
		k.Order.checkOptional("order", orderFIFO, orderAny))
}
