// Programs of earlier releases, as peers of the tests: the product's own node and client with their capabilities masked, behind a
// transport that refuses whatever that release refused.
//
// What a release knew is written down once more (released_program.cpp, release_COMMIT.cpp) and never changes: each type of
// frame with each field. A connection of a released program ends at the first frame that the release would have ended it at,
// and of what the program sends each frame must be one that the release could have sent; both are recorded.
//
//   Released old(*loopback, k443ff72);
//   auto node = NodeServer::start(options, old.transport(), old.transport(), engine);
//   ...
//   EXPECT_THAT(old.record(), IsEmpty());
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "net/transport/transport.h"
#include "net/transport/wrapped_fixture.h"

namespace tideline::releases {

// One message's fields, read off its meta in their order.
class Fields;

// Which end of which connection reads the frame.
struct Seat {
  bool is_node = false;  // it accepted the connection
  bool is_control = false;
};

struct Release {
  const char* commit;
  std::uint64_t capabilities;  // that it announced
  // Whether its program went on after a frame of that type with these fields and so much payload.
  bool (*knows)(Seat seat, std::uint16_t type, Fields& fields, std::uint64_t payload_bytes);
};
extern const Release k443ff72;
extern const Release k107fa32;
extern const Release k9ef209c;
// 1.0.0 to 1.2.0. Of them only the types of frames are written down; `make test-previous` runs the real program.
extern const Release kA4bb1722;
extern const Release kA1518c54;
extern const Release k0a27a75a;

class Released {
 public:
  // `inner` must outlive it, and it the program.
  Released(Transport& inner, const Release& release);
  Transport& transport() { return transport_; }
  // Frames at which the release ends the connection, and those that it could not have sent: "RUN (32) to it: ...".
  std::vector<std::string> record() const;
  void forget();

 private:
  class Guarded;
  void note(std::string what);

  const Release& release_;
  mutable std::mutex mutex_;
  std::vector<std::string> record_;  // guarded by mutex_
  WrappedTransport transport_;
};

}  // namespace tideline::releases
