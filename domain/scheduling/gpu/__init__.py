"""The rules of the policy `gpu`. Each is a function of the State and the time. Only holds are logged.

1. Pack: `nodes/plugins/gpu_packing`     5. Keep room for expected members: `kept_room`, `followers`
2. Order: `order`                        6. The fewest victims: `fewest_victims`, `whole_gangs`
3. No backoff for room: `retry`          7. Release a short gang: `release`
4. Hold nodes: `holds`, `hold_choice`    8. One rack: `rack`

`reservations` puts 4 and 5 together, and `draining` chooses the nodes for both, by `expected_ends`.
`policy` says where each rule enters the cycle.
"""
