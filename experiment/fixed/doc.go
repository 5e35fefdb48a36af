package fixed

// Why Rule holds although M, the number of runs of the bad side, is random.
//
// Let both sides fail with probability p, let q = 1-p, r = Rule.Failures, and N(M) = M+n. The test
// wrongly says "fixed" with the probability
//
//	sum over M of C(M-1, r-1) p^r q^(N(M)-r)
//
// The coefficients up to M add up to C(M, r), which the rule keeps at or below Error * C(N(M), r).
// N(M) grows with M, and q^N falls. So summation by parts gives at most
//
//	Error * sum over N of C(N-1, r-1) p^r q^(N-r)
//
// This sum is 1: it is the negative binomial distribution. rule_test.go computes the error exactly.
//
// An estimate of p would not do. If the bad side happens to fail early, the estimate is too high,
// and too few clean runs seem enough.
