# A leader is paused before it learns that its latest replicated messages are committed. When it
# resumes, it must truncate only its divergent tail. A replica that truncates to its own high
# watermark discards committed messages, and may become the next leader (KIP-101).
#
# assay run --mode isr --time 25s --rate 400 --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --set partitions=1 --plan nemesis/plans/truncation-by-high-watermark.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: "slow:all", at: 2s, for: 18s}
  - {fault: pause, nodes: n1, at: 4s, for: 4s}
  - {fault: transfer, nodes: n1, at: 10s, for: 1s}
  - {fault: pause, nodes: n1, at: 13s, for: 4s}
  - {fault: kill, nodes: n2, at: 18s, for: 2s}
