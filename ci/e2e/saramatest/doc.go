// Package saramatest tests sarama against in-process brokers. It is part of the fast suite.
package saramatest
