// What a site and its server tell each other in a refresh (docs/internals/sites.md). Values. The decoders take any input: they
// bound every field, and leave texts printable.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline::multisite {

inline constexpr std::size_t kNoteBytesMax = 300;
inline constexpr std::size_t kVersionFilesMax = 256;
inline constexpr Bytes kVersionBytesMax = 4'000'000'000;
inline constexpr Bytes kManifestBytesMax = 200'000;
inline constexpr std::int64_t kTrialMsMax = 86'400'000;

// How far a site is with an order.
enum class Phase : std::uint8_t {
  kDone,
  kDownloading,
  kTrial,
  kFailed,   // it runs its previous version
  kSkipped,  // it has no task for such a model
};
std::string_view to_string(Phase phase);

struct Report {
  std::string run = {};  // random for each start; empty while the site joins
  std::string program = {};
  std::string model = {};       // the name of the version that it runs
  std::string model_hash = {};  // as in its events
  std::uint64_t cameras = 0;    // all sources that are not paused
  std::uint64_t cameras_up = 0;
  std::uint64_t alarms = 0;
  Bytes month_bytes = 0;
  Bytes budget_bytes = 0;
  std::uint64_t order = 0;  // the number of the one that `phase` is about
  Phase phase = Phase::kDone;
  std::string note = {};     // why it waits, or has failed
  std::string problem = {};  // anything else that needs the owner
  bool operator==(const Report&) const = default;
};

// The model version that a site is to run.
struct Order {
  std::uint64_t number = 0;  // grows with each command; 0: the version that new sites begin with
  std::string id = {};       // the SHA-256 of its manifest; empty: there is none
  std::string name = {};
  std::int64_t trial_ms = 0;
  bool is_confirmed = false;   // it need not find the objects of its predecessor
  std::string withdrawn = {};  // of a return: the id of the version that sites leave without a trial
  bool operator==(const Order&) const = default;
};

// The server's node, and the site's link to it.
struct Uplink {
  std::string node = {};
  std::string host = {};  // empty: that of the issuer
  std::uint64_t port = 0;
  Bytes monthly_bytes = 0;
  bool operator==(const Uplink&) const = default;
};

struct Orders {
  Order order = {};
  Uplink uplink = {};
  std::int64_t period_ms = 60'000;  // of reports
  bool is_twin = false;             // another machine reports under this certificate, and nothing else here holds
  bool operator==(const Orders&) const = default;
};

struct VersionFile {
  std::string name = {};  // relative, and within the version's folder
  Bytes bytes = 0;
  std::string sha256 = {};
  bool operator==(const VersionFile&) const = default;
};

// The files of a version. It is a stored format.
struct Manifest {
  std::string model = {};  // two of `files`
  std::string config = {};
  std::string input = {};    // images, sound or readings
  bool is_inferred = false;  // `config` is generated
  std::vector<VersionFile> files = {};
  bool operator==(const Manifest&) const = default;
};

std::string encode(const Report& report);
std::string encode(const Orders& orders);
std::string encode(const Manifest& manifest);
// kCorrupt.
Result<Report> decode_report(std::string_view text);
Result<Orders> decode_orders(std::string_view text);
Result<Manifest> decode_manifest(std::string_view text);

}  // namespace tideline::multisite
