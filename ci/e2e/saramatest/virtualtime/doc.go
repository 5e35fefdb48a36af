// Package virtualtime tests sarama in a synctest bubble. It needs its own test binary: sarama pools
// channels globally, and one created outside the bubble stops the virtual clock.
package virtualtime
