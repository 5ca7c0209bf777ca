// Goal: release_9ef209c.cpp describes that release. Method: the fuzz seeds that it wrote, which never change.
#include <cstdlib>
#include <span>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "fields.h"
#include "net/wire/messages.h"
#include "released_program.h"

namespace tideline::releases {
namespace {

TEST(Release9ef209c, KnowsTheFramesThatItWroteAndNoLongerOnes) {
  const char* source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "run by ctest";
  for (const char* name : {"END_STREAM", "GET_PROFILE", "INSTALL_PROGRAM", "INSTALL_PROGRAM-asks", "INSTALL_PROGRAM-caches",
                           "INSTALL_PROGRAM-gates", "MEASURE_MODEL", "NODE_STATUS", "PROFILE_PIECE", "READ_STREAMS",
                           "RESULT-absent", "RESULT-cached", "RESULT-coded", "RESULT-early", "START_STREAM", "STREAM_NEWS"}) {
    const std::string seed = read_file(std::string(source) + "/fuzz/seeds/frame/" + name, 1 << 20).value();
    const auto frame = std::as_bytes(std::span(seed)).subspan(1);  // without the fuzz target's own byte
    const wire::FrameHeader header = wire::decode_frame_header(frame.first<wire::kFrameHeaderBytes>()).value();
    const auto written = frame.subspan(wire::kFrameHeaderBytes, header.meta_bytes);
    std::vector<std::byte> meta(written.begin(), written.end());
    const auto is_known = [&] {
      Fields to_node(meta), to_caller(meta);
      const auto type = static_cast<std::uint16_t>(header.type);
      return k9ef209c.knows({.is_node = true}, type, to_node, header.payload_bytes) ||
             k9ef209c.knows({.is_node = false}, type, to_caller, header.payload_bytes);
    };
    EXPECT_TRUE(is_known()) << name;
    meta.push_back(std::byte{0xff});
    EXPECT_FALSE(is_known()) << name << " with one more field";
  }
}

}  // namespace
}  // namespace tideline::releases
