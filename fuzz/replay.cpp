// Runs a fuzz target on the files of a folder, without libFuzzer: NAME_fuzz FOLDER. A fault ends the program, as under libFuzzer.
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <set>
#include <vector>

// NOLINTBEGIN(readability-identifier-naming): libFuzzer's names
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);
// Only a target's own mutator calls it, and none runs here.
extern "C" std::size_t LLVMFuzzerMutate(std::uint8_t* /*data*/, std::size_t size, std::size_t /*size_max*/) { return size; }
// NOLINTEND(readability-identifier-naming)

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  std::set<std::filesystem::path> seeds;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(argv[1]))
    if (entry.is_regular_file()) seeds.insert(entry.path());
  for (const std::filesystem::path& seed : seeds) {
    std::cerr << seed.string() << '\n';
    std::ifstream file(seed, std::ios::binary);
    const std::vector<std::uint8_t> bytes(std::istreambuf_iterator<char>(file), {});
    LLVMFuzzerTestOneInput(bytes.data(), bytes.size());
  }
  return seeds.empty() ? 1 : 0;
}
