package userlog

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/assay-project/assay/userlog/internal/table"
)

// This file knows the names that people give to columns.

// role is what a column means.
type role uint8

const (
	roleID     role = iota
	roleValue       // serves as the id, and may repeat
	roleStatus      // of a send
	roleError       // of a send; empty: none
	roleTime
	roleTopic
	rolePartition
	roleOffset
	roleKey
	roleProducer
	roleConsumer
	roleGroup
	roleEvent // what a line tells of: a send, its answer, or a read
	roles     // how many there are
)

var roleNames = [roles]string{"id", "value", "status", "error", "time", "topic", "partition", "offset", "key", "producer", "consumer", "group", "event"}

// usualNames has the names of each role as plain returns them, the best one first.
var usualNames = [roles]string{
	roleID:        " id seq seqno seqnum sequence sequenceno sequencenumber n no nr num number counter i ",
	roleValue:     " value payload body message msg data content text val v record ",
	roleStatus:    " ack acked acknowledged confirmed sendstatus ackstatus deliverystatus publishstatus outboxstatus status result sendresult outcome success ok delivered state statuscode httpstatus httpcode responsecode returncode rc code ",
	roleError:     " error err errorcode errormessage errormsg exception failure failed timedout ",
	roleTime:      " ts timestamp time datetime createtime logappendtime tsms timems timestampms epochms epoch millis t at when createdat created date ",
	roleTopic:     " topic topicname stream subject queue queuename channel destination ",
	rolePartition: " partition partitionid part topicpartition queueid shard shardid p ",
	roleOffset:    " offset queueoffset kafkaoffset streamseq off o ",
	roleKey:       " key messagekey msgkey partitionkey orderingkey messagegroupid keys k ",
	roleProducer:  " producer producerid publisher sender writer thread threadid threadname worker workerid clientid client pid process ",
	roleConsumer:  " consumer consumerid member memberid reader subscriber receiver thread threadid threadname worker workerid clientid client pid process ",
	roleGroup:     " group groupid consumergroup consumergroupid groupname subscription subscriptionname durable ",
	roleEvent:     " event direction dir side op operation action type kind eventtype role f name msg message ",
}

// More names, in the same form.
const (
	// messageIDs are better than "id", which may number the lines.
	messageIDs = " msgid messageid eventid uuid guid messageuuid "
	sendTimes  = " sentat sendtime senttime sendts sentts producedat publishedat publishtime "
	ackTimes   = " ackedat acktime ackts ackedts confirmedat acknowledgedat "
	readTimes  = " readat receivedat consumedat recvat readtime receivetime receivedtime consumetime readts recvts receivedts "
	// readFlags say, in a file with one line for each message, whether it was read.
	readFlags = " read received consumed wasread "
	// sentFlags and sentMarks are the booleans and times that mark a row of an outbox table as sent.
	sentFlags = " published ispublished sent issent wassent dispatched isdispatched processed isprocessed relayed produced " +
		"senttokafka publishedtokafka kafkasent "
	sentMarks = " publishedat publishedon sentat senton dispatchedat processedat processedon relayedat producedat processeddate "
	// eventKinds distinguish the messages about one entity.
	eventKinds = " version revision type eventtype eventname event kind op operation action "
	// codes are statuses in which 0 means success.
	codes = " rc returncode "
	// flags are statuses in which 1 means yes.
	flags = " ack acked acknowledged confirmed success ok delivered "
)

// plain returns the letters and digits of a name in lower case, without a unit in brackets.
func plain(name string) string {
	name = norm.NFKC.String(name)
	if i := strings.IndexAny(name, "(["); i > 0 {
		name = name[:i]
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// place returns where a name is in a list: lower is better, and -1 is nowhere.
func place(names, label string) int {
	name := plain(label)
	if name == "" {
		return -1
	}
	at := strings.Index(names, " "+name+" ")
	if i := strings.LastIndexByte(label, '.'); at < 0 && i >= 0 { // kafka.offset
		return place(names, label[i+1:])
	}
	return at
}

func among(names, label string) bool { return place(names, label) >= 0 }

// isKnown reports whether a name has a meaning, and is too long to be chance.
func isKnown(label string) bool {
	return len(label) > 1 && (among(messageIDs+sendTimes+ackTimes+readTimes, label) || endsWithID(label) ||
		slices.ContainsFunc(usualNames[:], func(names string) bool { return among(names, label) }) && !among(" ok failed delivered acked confirmed acknowledged success at when no off ", label))
}

// endsWithID reports whether a name is like order_id or orderId, and not like paid.
func endsWithID(label string) bool {
	for _, end := range []string{"Id", "ID", "_id", "-id", " id", ".id", "_no", " No", "Number", "_number"} {
		if strings.HasSuffix(strings.TrimSpace(label), end) {
			return true
		}
	}
	return false
}

// Ranks of a column as the one that identifies messages, the best one first.
const (
	rankMessageID = iota
	rankID
	rankOtherID
	rankValue // from here on, two messages may have the same
	rankKey
	rankAny
)

// rank says how much the name of a column suggests that it identifies messages.
func rank(c *table.Column) int {
	switch label := c.Label; {
	case among(messageIDs, label), plain(label) == "id" && c.Parent != nil:
		return rankMessageID
	case plain(label) == "id":
		return rankID
	case among(usualNames[roleKey], label):
		return rankKey
	case among(usualNames[roleID], label), endsWithID(label):
		return rankOtherID
	case among(usualNames[roleValue], label), label == table.Rest, label == table.Line:
		return rankValue
	}
	return rankAny
}

// inPayload reports whether a column is a part of the message itself. A "status" there is the
// user's business.
func inPayload(c *table.Column) bool {
	return c.Parent != nil && (among(" value payload body data content ", c.Parent.Label) || inPayload(c.Parent))
}

// fileColumn stands for the name of the file in --columns.
const fileColumn = "@file"

// spec is what --columns says.
type spec struct {
	format string          // of kcat
	names  map[role]string // a column's name or number; "": the role has none
	loose  bool            // it is meant for both sides, so a side may lack a column
}

// parseSpec reads the value of --columns.
func parseSpec(text string) (s spec, err error) {
	s.names = make(map[role]string)
	if strings.Contains(text, "%") {
		s.format = text
		return s, nil
	}
	for i, item := range strings.Split(text, ",") {
		name, column, named := strings.Cut(strings.TrimSpace(item), "=")
		if !named {
			column = fmt.Sprint(i + 1)
		}
		r := slices.Index(roleNames[:], strings.ToLower(strings.TrimSpace(name)))
		if r < 0 && name != "" {
			r = slices.IndexFunc(usualNames[:], func(names string) bool { return among(names, name) })
		}
		switch {
		case r >= 0:
			s.names[role(r)] = strings.TrimSpace(column)
		case named || name != "" && name != "-" && name != "_":
			return s, fmt.Errorf("--columns: unknown role %q (want ROLE=COLUMN with one of %s; or the roles in the order of the columns, and - for others)", name, strings.Join(roleNames[:], ", "))
		}
	}
	return s, nil
}
