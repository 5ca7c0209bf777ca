// An entry of a node's list of streams. What is accepted reads back equal.
#include <cstdint>
#include <cstdlib>

#include "net/wire/stream_list.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  wire::StreamNews news;
  news.streams.emplace_back().trouble.assign(reinterpret_cast<const char*>(data), size);
  for (const wire::ListedStream& stream : wire::listed_streams(news)) {
    wire::StreamNews written;
    wire::add_listed(written, stream);
    const auto again = wire::listed_streams(written);
    if (again.size() != 1 || again[0].id != stream.id || again[0].task != stream.task || again[0].unread != stream.unread)
      std::abort();
  }
  return 0;
}
