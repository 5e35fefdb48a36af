package userlog

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file lists conventional column names, and parses --columns.

// role is the kind of information in a column of a log, such as the message id or the offset.
type role uint8

const (
	roleID     role = iota
	roleValue       // serves as the id, and may repeat
	roleStatus      // the status of a send
	roleError       // the error of a send; an empty cell means none
	roleTime
	roleTopic
	rolePartition
	roleOffset
	roleKey
	roleProducer
	roleConsumer
	roleGroup
	roleEvent // the type of a line: a send, its response, or a read
	numRoles
)

var roleNames = [numRoles]string{"id", "value", "status", "error", "time", "topic", "partition", "offset", "key", "producer", "consumer", "group", "event"}

// usualNames lists the conventional column names of each role, normalized with normalizeName and in
// order of preference.
var usualNames = [numRoles]string{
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

// Further lists of column names, in the format of usualNames.
const (
	// messageIDNames are preferred to "id", which may be a row number.
	messageIDNames = " msgid messageid eventid uuid guid messageuuid "
	sendTimeNames  = " sentat sendtime senttime sendts sentts producedat publishedat publishtime "
	ackTimeNames   = " ackedat acktime ackts ackedts confirmedat acknowledgedat "
	readTimeNames  = " readat receivedat consumedat recvat readtime receivetime receivedtime consumetime readts recvts receivedts "
	// readFlagNames mark a message as read, in a file with one row per message.
	readFlagNames = " read received consumed wasread "
	// sentFlagNames and sentMarkerNames are the boolean and timestamp columns that mark a row of an
	// outbox table as sent.
	sentFlagNames = " published ispublished sent issent wassent dispatched isdispatched processed isprocessed relayed produced " +
		"senttokafka publishedtokafka kafkasent "
	sentMarkerNames = " publishedat publishedon sentat senton dispatchedat processedat processedon relayedat producedat processeddate "
	// eventKindNames distinguish the messages about one entity.
	eventKindNames = " version revision type eventtype eventname event kind op operation action "
	// returnCodeNames are status columns in which 0 means success.
	returnCodeNames = " rc returncode "
	// ackFlagNames are status columns in which 1 means acknowledged.
	ackFlagNames = " ack acked acknowledged confirmed success ok delivered "
)

// normalizeName returns the letters and digits of a name in lower case, without a unit in brackets.
func normalizeName(name string) string {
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

// nameIndex returns the position of label in a space-separated list of names, or -1 if it is
// absent. Lower positions are preferred.
func nameIndex(names, label string) int {
	name := normalizeName(label)
	if name == "" {
		return -1
	}
	at := strings.Index(names, " "+name+" ")
	if i := strings.LastIndexByte(label, '.'); at < 0 && i >= 0 { // kafka.offset
		return nameIndex(names, label[i+1:])
	}
	return at
}

func containsName(names, label string) bool { return nameIndex(names, label) >= 0 }

// isKnownName reports whether label is a conventional column name that is unlikely to occur by
// chance.
func isKnownName(label string) bool {
	return len(label) > 1 && (containsName(messageIDNames+sendTimeNames+ackTimeNames+readTimeNames, label) || endsWithID(label) ||
		slices.ContainsFunc(usualNames[:], func(names string) bool { return containsName(names, label) }) &&
			!containsName(" ok failed delivered acked confirmed acknowledged success at when no off ", label))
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

// Ranks of a column as the message id, best first.
const (
	rankMessageID = iota
	rankID
	rankOtherID
	rankValue // from this rank on, two messages may have the same value
	rankKey
	rankAny
)

// idRank says how much the name of a column suggests that it identifies messages.
func idRank(c *table.Column) int {
	switch label := c.Label; {
	case containsName(messageIDNames, label), normalizeName(label) == "id" && c.Parent != nil:
		return rankMessageID
	case normalizeName(label) == "id":
		return rankID
	case containsName(usualNames[roleKey], label):
		return rankKey
	case containsName(usualNames[roleID], label), endsWithID(label):
		return rankOtherID
	case containsName(usualNames[roleValue], label), label == table.LabelRest, label == table.LabelLine:
		return rankValue
	}
	return rankAny
}

// inPayload reports whether a column is nested in the message payload, where a "status" is
// application data.
func inPayload(c *table.Column) bool {
	return c.Parent != nil && (containsName(" value payload body data content ", c.Parent.Label) || inPayload(c.Parent))
}

// fileColumn stands for the name of the file in --columns.
const fileColumn = "@file"

// columnSpec is the parsed value of --columns.
type columnSpec struct {
	format    string          // a `kcat -f` format
	names     map[role]string // a column's name or number; "" disables the role
	positions int             // the number of leading columns that it lists in order
	bothSides bool            // it applies to producer and consumer logs, so one may lack a column
}

// namesID reports whether the user has named the id's column.
func (s columnSpec) namesID() bool { return s.names[roleID]+s.names[roleValue] != "" }

// parseSpec reads the value of --columns.
func parseSpec(text string) (s columnSpec, err error) {
	s.names = make(map[role]string)
	if strings.Contains(text, "%") {
		s.format = text
		return s, nil
	}
	for i, item := range strings.Split(strings.ReplaceAll(strings.TrimSpace(text), "\n", ","), ",") {
		name, column, named := strings.Cut(strings.TrimSpace(item), "=")
		if !named {
			column = fmt.Sprint(i + 1)
		}
		if !named && name != "" {
			s.positions = i + 1
		}
		r := slices.Index(roleNames[:], strings.ToLower(strings.TrimSpace(name)))
		if r < 0 && name != "" {
			r = slices.IndexFunc(usualNames[:], func(names string) bool { return containsName(names, name) })
		}
		switch {
		case r >= 0:
			s.names[role(r)] = strings.TrimSpace(column)
		case named || name != "" && name != "-" && name != "_":
			return s, fmt.Errorf("--columns: unknown role %q (want ROLE=COLUMN with one of %s; or the roles in the order of the columns, and - for others)",
				name, strings.Join(roleNames[:], ", "))
		}
	}
	return s, nil
}
