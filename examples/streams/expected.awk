# Computes the output of TextStreams.java without Kafka: topic, key and value, with tabs between them.
# The input has a line number, a tab and the text in each line. Run it with LC_ALL=C.

BEGIN { window = 20 }

{
    number = $1
    line = substr($0, length(number) + 2)
    is_heading[number] = line ~ /^#/
    count = split(tolower(line), words, /[^a-z]+/)
    for (i = 1; i <= count; i++) {
        word = words[i]
        if (word == "") continue
        print "counts\t" word "\t" (++counts[word])
        if ((word, number) in is_in) continue
        is_in[word, number] = 1
        if (is_heading[number]) continue
        for (heading = number - window; heading < number; heading++)
            if (is_heading[heading] && (word, heading) in is_in)
                print "mentions\t" word "\theading " heading ", line " number
    }
}
